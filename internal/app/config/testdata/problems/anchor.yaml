clusters:
  dcs:
    password: *secret
