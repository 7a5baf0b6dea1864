clusters:
  dcs:
    stores: [main
    path: x
stores: {}
