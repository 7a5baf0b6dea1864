mode: blue
password: hunter2
volume: false
