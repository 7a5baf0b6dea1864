# Values of the chart for a bucket with a certificate of its own.
store: {s3: {bucket: later, prefix: cluster, region: us-east-1, endpoint: "https://10.96.0.1:9000", path_style: true}}
storeCASecret: store-ca
env:
  - {name: AWS_EC2_METADATA_DISABLED, value: "true"}
  - {name: AWS_ACCESS_KEY_ID, value: dummy}
  - {name: AWS_SECRET_ACCESS_KEY, value: dummy}
serve: {enabled: true}
settings: {schedules: {snapshot: "* * * * *", jitter: 0s}}
