package etcdflags

import "testing"

// Readiness would otherwise advise a setting that the file has already.
func TestFileHasStateAndLearners(t *testing.T) {
	set, err := ParseFile([]byte("initial-cluster-state: existing\nexperimental-max-learners: 2\n"))
	if err != nil || set["initial-cluster-state"] != "existing" || set["max-learners"] != "2" {
		t.Errorf("got %v, %v", set, err)
	}
}
