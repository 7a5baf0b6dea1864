# Values of the chart for a bucket on port 9000, behind a network policy. identity.yaml adds the credentials.
storeClaim: ""
store: {s3: {bucket: backups, region: us-east-1, endpoint: "http://10.96.0.1:9000", path_style: true}}
env: [{name: AWS_EC2_METADATA_DISABLED, value: "true"}]
podLabels: {identity: wanted}
networkPolicy: true
egressPorts: [9000]
