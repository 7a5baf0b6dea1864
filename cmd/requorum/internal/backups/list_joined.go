package backups

// earlyLines has the [history.EarlyLines] of all listed clusters.
type earlyLines map[string]string

// joinBackups moves the backups of early lines to the lines of their restores.
func (e earlyLines) joinBackups(rows []listRow) {
	current := map[string]bool{}
	for _, r := range rows {
		current[r.Line] = r.Current
	}

	for i, r := range rows {
		if line, isEarly := e[r.Line]; isEarly {
			rows[i].Line, rows[i].Current = line, current[line]
		}
	}
}
