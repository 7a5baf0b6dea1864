package machine

import (
	"strings"
	"testing"
)

// When its terminal closes, a shell sends SIGHUP to the process group of each job. That must not end systemctl.
func TestProgramHasItsOwnSession(t *testing.T) {
	out, err := Systemctl{}.runProgram(t.Context(), "cut", "-d", " ", "-f", "1,6", "/proc/self/stat")
	if pid, session, _ := strings.Cut(strings.TrimSpace(out), " "); err != nil || pid != session {
		t.Errorf("process %s is in session %s: %v", pid, session, err)
	}
}
