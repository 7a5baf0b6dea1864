clusters:
  a:
    endpoints: [http://h:1]
    username: "123"
    password: open-sesame
    stores: [one, two]
    path: "true"
    etcd_binary: files/binary
stores:
  one: {s3: {bucket: b, access_key: k, secret_key: "half-${HALF}", session_token: "${WHOLE}"}}
  two: {file: {path: "${WHOLE}/$$x"}}
  unused: {s3: {bucket: b, access_key: k, secret_key: not-mine}}
