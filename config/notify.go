package config

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/setting"
)

// Notify configures the messages of serve to people.
type Notify struct {
	Wait   Duration   `yaml:"wait" default:"30s"`
	Repeat Duration   `yaml:"repeat" default:"12h"`
	To     []Receiver `yaml:"to"`
}

// Receiver gets messages. Exactly one of Webhook, Slack and Email is set.
type Receiver struct {
	Webhook  *Webhook   `yaml:"webhook"`
	Slack    *SecretURL `yaml:"slack"`
	Email    *Email     `yaml:"email"`
	Severity Severity   `yaml:"severity" default:"warning"`
	Clusters []string   `yaml:"clusters" default:"(all)"`
}

// Kind returns the key of the receiver's kind, or "" if no kind is set.
func (r Receiver) Kind() string {
	switch {
	case r.Webhook != nil:
		return "webhook"
	case r.Slack != nil:
		return "slack"
	case r.Email != nil:
		return "email"
	}
	return ""
}

// SecretURL is a URL that contains a secret.
type SecretURL struct {
	URL     Secret `yaml:"url" short:"true"`
	URLFile File   `yaml:"url_file"`
}

// Read returns the URL. It reads the file each time, so that a changed URL is used immediately.
func (s SecretURL) Read() (string, error) {
	secret, err := setting.SecretOr(s.URL, s.URLFile)
	return strings.TrimSpace(secret.Reveal()), err
}

// Webhook is a URL that messages are posted to.
type Webhook struct {
	SecretURL   `yaml:",inline"`
	Token       Secret `yaml:"token"`
	TokenFile   File   `yaml:"token_file"`
	Template    string `yaml:"template" default:"(the message as JSON)"`
	ContentType string `yaml:"content_type" default:"application/json"`
}

// Bearer returns a function that returns the current token, or nil without a token.
func (w Webhook) Bearer() func() (string, error) {
	if w.Token.IsZero() && w.TokenFile == "" {
		return nil
	}
	return func() (string, error) {
		secret, err := setting.SecretOr(w.Token, w.TokenFile)
		return secret.Reveal(), err
	}
}

// Email sends messages to one or more mail addresses.
type Email struct {
	Server       string   `yaml:"server" required:"true"`
	Security     Security `yaml:"security" default:"starttls"`
	CA           File     `yaml:"ca" default:"(the system's roots)"`
	From         string   `yaml:"from" required:"true"`
	To           []string `yaml:"to" required:"true"`
	Username     string   `yaml:"username"`
	Password     Secret   `yaml:"password"`
	PasswordFile File     `yaml:"password_file"`
}

// ReadPassword returns the password. It reads the file each time, so that a changed password is used immediately.
func (e Email) ReadPassword() (string, error) {
	secret, err := setting.SecretOr(e.Password, e.PasswordFile)
	return secret.Reveal(), err
}

type (
	// Severity is the lowest severity of the messages: warning or critical.
	Severity string
	// Security is how the way to a mail server is protected: starttls, tls or plain.
	Security string
)

// UnmarshalText implements [setting.Value].
func (s *Severity) UnmarshalText(b []byte) error {
	return choose(s, string(b), "severity", "warning", "critical")
}

// Describe implements [setting.Value].
func (*Severity) Describe() string { return "severity" }

// UnmarshalText implements [setting.Value].
func (s *Security) UnmarshalText(b []byte) error {
	return choose(s, string(b), "security of mail", "starttls", "tls", "plain")
}

// Describe implements [setting.Value].
func (*Security) Describe() string { return "security of mail" }

func choose[T ~string](to *T, text, what string, words ...string) error {
	if !slices.Contains(words, text) {
		return setting.NewError(quote(text)+" is no "+what, "write one of "+join(words))
	}
	*to = T(text)
	return nil
}

func (ch *checker) notify() {
	for i, r := range ch.Notify.To {
		key := setting.Item("notify.to")(i)
		kinds := 0
		for _, kind := range []string{"webhook", "slack", "email"} {
			if ch.Written(key + "." + kind) {
				kinds++
			}
		}
		if kinds > 1 || kinds == 0 && !ch.hasProblemIn(key) {
			ch.Add(key, "a receiver is of exactly one kind", "write webhook, slack or email")
		}
		ch.Distinct(r.Clusters, setting.Item(key+".clusters"), "the cluster")
		for j, name := range r.Clusters {
			if ch.Clusters[name] == nil && name != "" {
				ch.Warn(setting.Item(key+".clusters")(j), "there is no cluster "+quote(name),
					"defined are "+join(sortedKeys(ch.Clusters)))
			}
		}
		if r.Webhook != nil {
			ch.secretURL(key+".webhook", r.Webhook.SecretURL)
			ch.In(key+".webhook").OneSecret("token", r.Webhook.TokenFile)
		}
		if r.Slack != nil {
			ch.secretURL(key+".slack", *r.Slack)
		}
		if r.Email != nil {
			ch.email(key+".email", *r.Email)
		}
	}
}

// hasProblemIn reports whether a mapping, or a key in it, has a problem.
func (ch *checker) hasProblemIn(key string) bool {
	for bad := range ch.bad {
		if bad == key || strings.HasPrefix(bad, key+".") {
			return true
		}
	}
	return false
}

func (ch *checker) secretURL(key string, s SecretURL) {
	ch.In(key).OneSecret("url", s.URLFile)
	if !ch.Written(key+".url") && !ch.Written(key+".url_file") && !ch.hasProblemIn(key) {
		ch.Add(key, "there is no URL", "write url_file, the file that holds it")
	}
	if !s.URL.IsZero() {
		if err := checkSecretURL(s.URL.Reveal()); err != nil {
			ch.Add(key+".url", err.Error(), "write it like https://…")
		}
	}
}

// checkSecretURL returns an error without the URL if it cannot be used.
func checkSecretURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" {
		return fmt.Errorf("it is no URL of a web server")
	}
	return nil
}

func (ch *checker) email(key string, e Email) {
	ch.In(key).OneSecret("password", e.PasswordFile)
	ch.Distinct(e.To, setting.Item(key+".to"), "the address")
	ch.reportEmpty(key+".to", len(e.To))
	password := ch.Written(key+".password") || ch.Written(key+".password_file")
	switch {
	case ch.Written(key+".username") && !password:
		ch.Add(key+".username", "there is a username and no password", "add password_file")
	case password && !ch.Written(key+".username"):
		ch.Add(key, "there is a password and no username", "add username")
	}
	if e.CA != "" && e.Security == "plain" {
		ch.Add(key+".ca", "with security: plain no certificate is checked", "use starttls or tls, or remove ca")
	}
	for i, a := range append([]string{e.From}, e.To...) {
		at := key + ".from"
		if i > 0 {
			at = setting.Item(key + ".to")(i - 1)
		}
		if a != "" && !strings.Contains(a, "@") {
			ch.Add(at, quote(a)+" is no mail address", "write it like ops@example.com, or Ops <ops@example.com>")
		}
	}
}

// notifyFiles reads the secrets that notifications need.
func (ch *checker) notifyFiles() {
	address := func(key string, s SecretURL) {
		if s.URLFile == "" {
			return
		}
		text, err := s.Read()
		if err == nil {
			err = checkSecretURL(text)
		}
		ch.AddError(key+".url_file", err)
	}
	for _, cl := range ch.Sorted() {
		if cl.Heartbeat != nil {
			address("clusters."+cl.Name+".heartbeat", *cl.Heartbeat)
		}
	}
	for i, r := range ch.Notify.To {
		key := setting.Item("notify.to")(i)
		switch {
		case r.Webhook != nil:
			address(key+".webhook", r.Webhook.SecretURL)
			if r.Webhook.TokenFile != "" {
				_, err := r.Webhook.Bearer()()
				ch.AddError(key+".webhook.token_file", err)
			}
		case r.Slack != nil:
			address(key+".slack", *r.Slack)
		case r.Email != nil && r.Email.PasswordFile != "":
			_, err := r.Email.ReadPassword()
			ch.AddError(key+".email.password_file", err)
		}
	}
}
