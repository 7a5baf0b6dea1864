clusters: {a: {endpoints: ['${URL}'], stores: [s], retention: {last: '${NUMBER}', within: '${DURATION}'}}}
stores: {s: {s3: {bucket: '${BUCKET}', path_style: '${TRUTH}'}}}
