package restore

import (
	"errors"
	"fmt"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

// needsLogin reports whether a plan is useless without a login to its cluster. Without hosts, the data dirs work
// without a proof, unless they hold agents.
func (pl *planner) needsLogin(plan *Plan) bool {
	return !pl.isHostless || pl.answers.SetPassword || len(pl.agentSet.heldAgents(plan)) > 0
}

// checkStoredLogin returns a failed check if no user is configured and the manifest shows that the restored cluster
// needs one.
func (pl *planner) checkStoredLogin(src *databaseSource) []message.Finding {
	if src.from.Manifest == nil || !src.from.Manifest.AuthEnabled || pl.Credentials.Username != "" ||
		pl.Credentials.CommonName != "" {
		return nil
	}
	return []message.Finding{failedLogin(dbfile.ErrLoginMissing)}
}

// checkLogin checks that the configured user can log in to the restored cluster. Otherwise nothing could be proven.
func (pl *planner) checkLogin(p *preparedFile, report dbfile.Report) message.Finding {
	c := message.Finding{Name: diagnosis.LoginCheck, Severity: message.OK}
	if !report.AuthEnabled {
		c.What = "authentication is off in the source"
		return c
	}
	user, certificate := pl.Credentials.Username, false
	if user == "" {
		user, certificate = pl.Credentials.CommonName, true
	}
	err := dbfile.CheckLogin(p.path, user, pl.Credentials.Password, certificate)
	if errors.Is(err, dbfile.ErrWrongCreds) && pl.answers.SetPassword {
		if err = dbfile.CheckLogin(p.path, user, "", true); err == nil { // which checks only its role
			c.Severity, c.What = message.Warning, "user "+user+" gets the configured password instead of that in the source"
			return c
		}
	}
	if err == nil {
		c.What = fmt.Sprintf("user %s may log in to the restored cluster, with the root role", user)
		return c
	}
	return failedLogin(err)
}

// failedLogin returns the check for an error of [dbfile.CheckLogin].
func failedLogin(err error) message.Finding {
	c := message.Finding{Name: diagnosis.LoginCheck, Severity: message.Critical,
		What: fmt.Sprintf("the restored cluster could not be proven: %v", err)}
	switch {
	case errors.Is(err, dbfile.ErrLoginMissing):
		c.What += "; set username and password_file of a user with the root role as it was when the backup was taken" +
			" (with --store: --user)"
	case errors.Is(err, dbfile.ErrNoUser):
		c.What += "; configure one of them as username, or a certificate with that common name"
	case errors.Is(err, dbfile.ErrWrongCreds):
		c.What += "; the password was changed after this backup: configure the one of then (it is valid again " +
			"after the restore)"
		c.Advice = "or choose a later backup with --at, or keep the configured one with restore " + passwordFlag
	case errors.Is(err, dbfile.ErrNotRoot):
		c.What += "; configure a user that had it when the backup was taken"
	}
	return c
}
