package restore

import "github.com/requorum/requorum/internal/history"

// This file keeps the note of a source and its short form in step.

// addNote adds to what a person reads about the source. note may be empty.
func (s *Source) addNote(note string) {
	s.Note = history.JoinNotes(s.Note, note)
	if s.ShortNote != nil {
		s.ShortNote = new(history.JoinNotes(*s.ShortNote, note))
	}
}

// prependNote is [Source.addNote] for a note that comes first.
func (s *Source) prependNote(note string) {
	s.Note = history.JoinNotes(note, s.Note)
	if s.ShortNote != nil {
		s.ShortNote = new(history.JoinNotes(note, *s.ShortNote))
	}
}

// addBackground adds a note that the default output leaves out. note may be empty.
func (s *Source) addBackground(note string) {
	if s.ShortNote == nil {
		s.ShortNote = new(s.Note)
	}
	s.Note = history.JoinNotes(s.Note, note)
}
