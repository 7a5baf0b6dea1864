// Package released decodes the sentences of released versions. Their stored records and their replies have no codes, so
// the meaning must be read from the text. No other package decides anything by a sentence of requorum.
//
// The sentences here are frozen copies. Leave them as they are when a message is reworded.
package released
