package capture

import "testing"

func TestSlowProbeEndsOnlySilentOrLaggingWatch(t *testing.T) {
	var h watchHealth
	h.noteEvents(1)
	h.noteResponse()
	if h.noteEvents(0); h.excusesSlowProbe() {
		t.Error("a member that has sent no event since its last answer is still watched")
	}
	h.noteResponse()
	for i := range maxSlowProbes {
		if h.noteEvents(1); !h.excusesSlowProbe() {
			t.Fatalf("slow probe %d ends a watch that delivers", i+1)
		}
	}
	if h.noteEvents(1); h.excusesSlowProbe() {
		t.Error("a member that lags for ever is still watched")
	}
}
