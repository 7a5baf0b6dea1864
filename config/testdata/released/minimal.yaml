clusters:
  dcs:
    endpoints: [http://127.0.0.1:2379]
    stores: [main]
stores:
  main:
    file: {path: backups}
