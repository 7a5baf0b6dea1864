package restore

import "github.com/requorum/requorum/internal/history/state"

// This file keeps the note of a source and its short form in step.

// addNote adds to what a person reads about the source. note may be empty.
func (s *Source) addNote(note string) {
	s.Note = state.JoinNotes(s.Note, note)
	if s.ShortNote != nil {
		s.ShortNote = new(state.JoinNotes(*s.ShortNote, note))
	}
}

// prependNote is [Source.addNote] for a note that comes first.
func (s *Source) prependNote(note string) {
	s.Note = state.JoinNotes(note, s.Note)
	if s.ShortNote != nil {
		s.ShortNote = new(state.JoinNotes(note, *s.ShortNote))
	}
}

// addBackground adds a note that the default output leaves out. note may be empty.
func (s *Source) addBackground(note string) {
	if s.ShortNote == nil {
		s.ShortNote = new(s.Note)
	}
	s.Note = state.JoinNotes(s.Note, note)
}
