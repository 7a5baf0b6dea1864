mode: blue
password: hunter2
