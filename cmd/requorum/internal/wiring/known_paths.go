package wiring

import (
	"io"
	"strings"
)

// ShowKnownPaths replaces paths that only this process can use, in its output and in the readiness that it stores.
// Errors of the system quote such paths, so they can only be replaced in the finished text.
func (env *Env) ShowKnownPaths(known *strings.Replacer) {
	env.knownPaths = known
	env.Out, env.Err = replacingWriter{env.Out, known}, replacingWriter{env.Err, known}
}

// A replacingWriter edits messages. Each write must consist of whole words.
type replacingWriter struct {
	to       io.Writer
	replacer *strings.Replacer
}

func (w replacingWriter) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.to, w.replacer.Replace(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}
