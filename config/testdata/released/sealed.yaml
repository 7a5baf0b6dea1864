clusters:
  dcs:
    endpoints: [http://127.0.0.1:1]
    stores: [main]
    recipients: [age1wk4pc9vkwyy3umvgmm5xmunfgek7kmt39xnfw4f3u6dajc4dnvfqn49pu9]
stores:
  main: {file: {path: store}}
