// Package machine inspects the machine that it runs on: its processes and listeners, systemd units and static pods, the
// etcd servers and Patroni nodes among them, and how etcd runs or would start here. Package etcd parses the flags that
// it finds.
//
// Every user can start a process with any name, arguments and environment. So [ReadProcess] is the only source of a
// process's settings, and what they name is read and run through the [Account] of the process. SECURITY.md has the
// rule.
//
// [FlagsOfProcess] reads the settings of a running server. [LaunchOfUnit], [LaunchOfContainer], [LaunchOfCommand] and
// [Launch.AddPod] read what would start one, and [FlagsOf] converts the settings to paths of this machine. Neither this
// nor the search for servers changes anything. The search for Patroni nodes needs neither etcd nor a running Patroni.
//
// Its names can change. Programs use package requorum.
package machine
