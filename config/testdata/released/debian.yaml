# requorum: which clusters there are, where their backups go, when. Complete reference: /usr/share/doc/requorum/configuration.md.
# Try it with: requorum config check; then: systemctl enable --now requorum; after changes: systemctl reload requorum.
clusters:
  dcs:
    endpoints: [http://127.0.0.1:2379]
    stores: [main]
    schedules: {snapshot: "0 * * * *", verify: "30 3 * * *"}
    retention: {last: 24, daily: 7, weekly: 5, monthly: 12}
    objectives: {rpo: 90m}
stores:
  main:
    file: {path: /var/lib/requorum/backups}
