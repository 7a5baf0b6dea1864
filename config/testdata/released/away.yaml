clusters:
  aaa:
    endpoints: ["${CLIENT}"]
    stores: [far]
    schedules: {snapshot: "0 * * * *"}
    objectives: {drill_age: 100d}
  two:
    endpoints: ["${CLIENT}"]
    stores: [near, far]
  sealed:
    endpoints: ["${CLIENT}"]
    stores: [near, far]
    recipients: [age1wk4pc9vkwyy3umvgmm5xmunfgek7kmt39xnfw4f3u6dajc4dnvfqn49pu9]
    identity_file: files/lost.key
stores:
  near: {file: {path: near}}
  far: {file: {path: far, mounted: false}}
spool_dir: spool
allow_tmpfs_spool: true
