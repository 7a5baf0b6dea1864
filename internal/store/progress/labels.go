package progress

// labels are what bars show instead of the names of stages.
var labels = map[string]string{
	"stream": "reading the snapshot", "check": "checking the database", "upload": "uploading", "commit": "confirming",
	"fetch": "reading the database", "compare": "comparing the data", "replay": "applying the raft log",
	"edit": "preparing the data", "predict": "testing the data", "prepare": "preparing",
	"stage": "copying to the members", "stop": "stopping etcd", "gate": "asking the clients",
	"exchange": "switching data dirs", "allow": "switching data dirs", "start": "starting etcd", "prove": "checking etcd",
	"agents": "waiting for the clients", "backup": "taking a backup", "end": "cleaning up",
	"untouched": "starting the backup", "content": "comparing all keys", "teardown": "cleaning up",
}
