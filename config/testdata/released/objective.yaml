clusters:
  dcs:
    endpoints: [http://127.0.0.1:1]
    stores: [main]
    objectives: {rpo: 2h}
stores:
  main: {file: {path: store}}
