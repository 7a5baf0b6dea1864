# Not strictly YAML: comments without a space before them, and a mapping that continues in the first column.
clusters:
  dcs:
    endpoints: ["http://127.0.0.1:2379"]# the first member
    stores: [main]
    retention: {hourly: 48,
daily: 14}
stores:
  main:
    file:
      path: "backups"# beside this file
