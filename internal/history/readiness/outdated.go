package readiness

import (
	"slices"

	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/storage/catalog"
)

// withoutGlance returns a stored part in which the failures of a [Glance] are not tried. Each reader finds these
// failures again for as long as they last, but only a new attempt proves the part.
func (p Part) withoutGlance() Part {
	p.Findings = slices.Clone(p.Findings)
	for i, f := range p.Findings {
		if f.State == Failed && f.IsOfGlance() {
			p.Findings[i], p.isOutdated = tryAgain(f.Check, "it failed at the last attempt"), true
		}
	}
	p.judge()
	return p
}

// forMembers returns a stored part for the members with a digest. An answer about other hosts is not tried.
func (p Part) forMembers(digest string) Part {
	if p.Subject != Hosts || digest == "" || digest == p.Members || p.State == NotTried && !p.isOutdated {
		return p
	}
	p.Findings = []Finding{tryAgain(MembersCheck, "their configuration has changed since the last attempt")}
	p.isOutdated = true
	p.judge()
	return p
}

// afterRestore returns a stored answer as not tried, if a restore has replaced the data since.
func (p Part) afterRestore(lines []catalog.Line) Part {
	if current, _ := catalog.Current(lines); current.Run == "" || p.Time.Unix() > current.Time.Unix() {
		return p
	}
	p.Findings = []Finding{tryAgain("database", "the cluster was restored since the last attempt")}
	p.isOutdated = true
	p.judge()
	return p
}

// LoginCheck is whether the configured login works in the newest backup.
const LoginCheck = "credentials"

// afterBackup returns a stored part in which a failed login is not tried, if a later backup has the present users.
func (p Part) afterBackup(backups []catalog.Snapshot) Part {
	isLater := func(b catalog.Snapshot) bool { return !b.Imported && !b.Failed() && b.Time.After(p.Time) }
	p.Findings = slices.Clone(p.Findings)
	for i, f := range p.Findings {
		if f.State == Failed && f.Check == LoginCheck && slices.ContainsFunc(backups, isLater) {
			p.Findings[i], p.isOutdated = tryAgain(f.Check, "they failed in an earlier backup"), true
		}
	}
	p.judge()
	return p
}

func tryAgain(check, why string) Finding {
	return Finding{Check: check, State: NotTried, What: why}.Offering(advice.CheckConfig())
}
