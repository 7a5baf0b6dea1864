// Package launch reads with which settings an etcd runs, or would be started. It changes nothing.
//
// [FlagsOfProcess] reads a running server. [OfUnit], [OfContainer], [OfCommand] and [Forecast.AddPod] read what would
// start one. Package etcdflags parses the settings, and [FlagsOf] converts them to paths of this machine.
package launch
