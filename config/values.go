package config

import (
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/setting"
)

// The settings of stores and agents have these types of values, too.
//
//nolint:revive // package setting documents each
type (
	URL       = setting.URL
	File      = setting.File
	Path      = setting.Path
	KeyPrefix = setting.KeyPrefix
	Duration  = setting.Duration
	Percent   = setting.Percent
	Secret    = setting.Secret
	Access    = setting.Access
	TLS       = setting.TLS
)

type (
	// HostPath is an absolute path on a member's host.
	HostPath string
	// Host is where a member runs: local or ssh://[user@]host[:port].
	Host string
	// Recipient is an age public key (age1…) or an SSH public key.
	Recipient string
	// Version is the version of an etcd server, such as 3.5.35.
	Version string
)

// UnmarshalText implements [setting.Value].
func (p *HostPath) UnmarshalText(b []byte) error {
	text := string(b)
	if text == "" {
		*p = ""
		return nil
	}
	switch clean := path.Clean(text); {
	case !path.IsAbs(text):
		return setting.NewError(quote(text)+" is not absolute", "write the path on the member's host from / on")
	case clean == "/":
		return setting.NewError("/ is the whole host", "name the directory itself, such as /var/lib/etcd")
	default:
		*p = HostPath(clean)
		return nil
	}
}

// Describe implements [setting.Value].
func (*HostPath) Describe() string { return "path on the host" }

// UnmarshalText implements [setting.Value].
func (h *Host) UnmarshalText(b []byte) error {
	text := string(b)
	if Host(text).Local() {
		*h = Host(text)
		return nil
	}
	const advice = "write local, or ssh://user@host"
	if login, _, ok := strings.Cut(strings.TrimPrefix(text, "ssh://"), "@"); ok && strings.Contains(login, ":") {
		return setting.NewError("the host has a password in it", "use an SSH key")
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "ssh" || u.Hostname() == "" {
		return setting.NewError(quote(text)+" is no host", advice)
	}
	if strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" {
		return setting.NewError(quote(text)+" has more than user, host and port", advice)
	}
	*h = Host(strings.TrimSuffix(text, "/"))
	return nil
}

// Describe implements [setting.Value].
func (*Host) Describe() string { return "host" }

const hostLocal Host = "local"

// Local reports whether the member runs on this machine.
func (h Host) Local() bool { return h == hostLocal }

// UnmarshalText implements [setting.Value].
func (r *Recipient) UnmarshalText(b []byte) error {
	text := string(b)
	const advice = "write the public key that requorum keygen printed (age1…), or an SSH public key"
	if archive.HasSecretKey(text) {
		return setting.NewError("this is a secret key, not a public one",
			"take it out of this file, keep it in identity_file, and "+advice)
	}
	if _, err := archive.ParseRecipient(text); err != nil {
		return setting.NewError(err.Error(), advice)
	}
	*r = Recipient(strings.TrimSpace(text))
	return nil
}

// Describe implements [setting.Value].
func (*Recipient) Describe() string { return "age recipient" }

var versionForm = regexp.MustCompile(`^3\.(\d{1,3})\.\d{1,3}$`)

// UnmarshalText implements [setting.Value].
func (v *Version) UnmarshalText(b []byte) error {
	text := strings.TrimPrefix(string(b), "v")
	m := versionForm.FindStringSubmatch(text)
	if m == nil || len(m[1]) == 1 && m[1] < "4" {
		return setting.NewError(quote(text)+" is no version of etcd from 3.4.0 on",
			"write all three numbers, such as 3.5.35")
	}
	*v = Version(text)
	return nil
}

// Describe implements [setting.Value].
func (*Version) Describe() string { return "version" }
