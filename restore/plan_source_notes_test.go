package restore

import "testing"

func TestShortNoteLacksOnlyBackground(t *testing.T) {
	var s Source
	s.addNote("b")
	s.addBackground("c")
	s.addNote("d")
	s.prependNote("a")
	if s.Note != "a; b; c; d" || *s.ShortNote != "a; b; d" {
		t.Errorf("got %q, and in short %q", s.Note, *s.ShortNote)
	}
}
