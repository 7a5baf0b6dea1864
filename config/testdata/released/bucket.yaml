clusters:
  dcs:
    stores: [main]
    endpoints:
      - http://127.0.0.1:1
      - http://127.0.0.1:2
stores:
  main: {s3: {bucket: b}}
