package wiring

// MissingDisks returns a warning for each store of the cluster whose disk is not mounted.
func MissingDisks(t *Target) []string { return t.Config.DescribeMissingDisks(t.Cluster.Stores...) }

// warnOfMissingDisks writes each missing disk once to a log, however often a command opens the stores.
func warnOfMissingDisks(t *Target) {
	if t.ReportsDisks {
		return
	}
	for _, warning := range MissingDisks(t) {
		if _, isRepeated := t.diskWarnings.LoadOrStore(warning, true); !isRepeated {
			t.Log().Warn(warning)
		}
	}
}
