package advice

// Effect returns what the command does, keeps and loses, beginning with a verb, or "".
func (c Choice) Effect() string {
	return joinPhrases(joinPhrases(c.Note, prefixed("keeps ", c.Keeps)), prefixed("loses ", c.Loses))
}
