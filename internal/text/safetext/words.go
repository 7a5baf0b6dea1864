package safetext

import "cmp"

// plainNames translates the names of places, steps and results that are stored in manifests and reports.
var plainNames = map[string]string{
	"spool":           "local copy",
	"predict":         "test start",
	"stage":           "build dirs",
	"gate":            "ask agents",
	"exchange":        "swap dirs",
	"PROBES REGISTER": "test clients can create its keys",
	"PROBES FAIL":     "test clients FAILED",
}

// Plain returns a stored name in words that need no explanation.
func Plain(name string) string { return cmp.Or(plainNames[name], name) }
