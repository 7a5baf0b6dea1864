clusters:
  a: {endpoints: ["http://h:1"], stores: &s [main], retention: &r {last: 3}}
  b: {endpoints: ["http://h:2"], stores: *s, retention: *r}
stores: {main: {file: {path: p}}}
