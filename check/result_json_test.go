package check

import (
	"encoding/json"
	"testing"

	"github.com/requorum/requorum/internal/message"
)

func TestProblemsKeepTheirShape(t *testing.T) {
	found := NewFinding(message.Critical, ProblemWentBack, "a", "b").About("m1")
	found.First, found.Cause = "c", ProblemQuorum

	const want = `[{"severity":"critical","name":"went_back","what":"a","advice":"b"}]`
	if got, err := json.Marshal(Problems{found}); err != nil || string(got) != want {
		t.Errorf("got %s (%v), want %s", got, err, want)
	}
}
