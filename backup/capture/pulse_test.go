package capture

import "testing"

func TestSlowProbeEndsOnlySilentOrLaggingWatch(t *testing.T) {
	var p pulse
	p.noteEvents(1)
	p.noteAnswer()
	if p.noteEvents(0); p.excusesSlowProbe() {
		t.Error("a member that has sent no event since its last answer is still watched")
	}
	p.noteAnswer()
	for i := range maxSlowProbes {
		if p.noteEvents(1); !p.excusesSlowProbe() {
			t.Fatalf("slow probe %d ends a watch that delivers", i+1)
		}
	}
	if p.noteEvents(1); p.excusesSlowProbe() {
		t.Error("a member that lags for ever is still watched")
	}
}
