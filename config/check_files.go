package config

import (
	"crypto/tls"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/setting"
)

// TLSConfig returns what a client of these endpoints needs: nil when none of them is https. See [TLS.Config].
func (c Connection) TLSConfig(now func() time.Time) (*tls.Config, error) {
	isForLaterEndpoints := len(c.Endpoints) == 0 && c.TLS != nil // a restore finds them in the backup
	if !slices.ContainsFunc(c.Endpoints, URL.HTTPS) && !isForLaterEndpoints {
		return nil, nil
	}
	return c.Access.TLSConfig(now)
}

// fullNames returns recipients in the form of [archive.RecipientNames], without the comment of an SSH key.
func fullNames(list []Recipient) []string {
	parsed, err := archive.ParseRecipients(setting.Texts(list))
	if err != nil {
		return nil
	}
	return archive.RecipientNames(parsed)
}

// CheckFiles reads what the configuration names on this machine (TLS files, files of secrets, identities) and reports
// what is wrong. [Load] does not, because an expired certificate must not stop a command that does not need it.
func (c *Config) CheckFiles(now time.Time) Problems {
	ch := newChecker(c)
	for _, cl := range c.Sorted() {
		s := ch.In("clusters." + cl.Name)
		s.AccessFiles(cl.Access, now)
		for i, a := range cl.Agents {
			kind, _ := setKind[AgentSettings](a)
			checkFiles(kind.settings, s.In(setting.Item("agents")(i)+"."+kind.key), now)
		}
		cl.checkSigningKey(s)
		if cl.IdentityFile == "" {
			continue
		}
		ids, err := archive.ReadIdentities(string(cl.IdentityFile))
		s.AddError("identity_file", err)
		if err == nil && len(cl.Recipients) > 0 && !archive.IdentitiesFit(ids, fullNames(cl.Recipients)) {
			s.Add("identity_file", "it opens nothing that is encrypted to the recipients",
				"add the recipient of this identity, or name the identity of one of the recipients")
		}
	}
	for _, name := range sortedKeys(c.Stores) {
		kind, _ := setKind[storeSettings](*c.Stores[name])
		checkFiles(kind.settings, ch.In("stores."+name+"."+kind.key), now)
	}
	if c.Election != nil {
		ch.In("election").AccessFiles(c.Election.Access, now)
	}
	if c.Serve.TLS != nil {
		_, err := c.Serve.TLSConfig(func() time.Time { return now })
		ch.AddError("serve.tls", err)
	}
	if bearer := c.Serve.Bearer(); bearer != nil {
		_, err := bearer()
		ch.AddError("serve.token_file", err)
	}
	ch.notifyFiles()
	ch.problems = slices.DeleteFunc(ch.problems, func(p Problem) bool { return c.isAwaited(p.Key) })
	ch.problems.Sort()
	return ch.problems
}

// checkFiles reads the files of settings that name any.
func checkFiles(settings any, s setting.Section, now time.Time) {
	if f, ok := settings.(setting.FileChecker); ok {
		f.CheckFiles(s, now)
	}
}
