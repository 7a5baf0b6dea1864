stores: {main: {file: {path: /backups}}}
clusters:
  dcs: {endpoints: ['http://127.0.0.1:2379'], stores: [main], identity_file: AGE-SECRET-KEY-1X}
notify:
  to:
    - slack: https://example.org/secret
    - webhook: {url:https://example.org/secret}
