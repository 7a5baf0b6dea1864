package ssh

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// unsupported contains the settings by which ssh(1) may get into a host that requorum does not get into, by what they
// are needed for.
var unsupported = map[purpose][]string{
	toConnect: {"addressfamily", "bindaddress", "bindinterface", "controlpath", "proxyusefdpass"},
	toTrust:   {"controlpath", "gssapikeyexchange", "stricthostkeychecking", "verifyhostkeydns"},
	toIdentify: {"controlpath", "gssapiauthentication", "hostbasedauthentication", "pkcs11provider",
		"securitykeyprovider"},
}

// A purpose is a part of a login.
type purpose int

const (
	toConnect  purpose = iota // with the machine
	toTrust                   // the machine's host key
	toIdentify                // the user
)

// A keyError reports that no key identifies the user.
type keyError struct{ error }

func (e keyError) Unwrap() error { return e.error }

// mention adds to the error of a failed login the settings that may be the reason: those that requorum does not
// support, and files that were not read.
func (e *evaluated) mention(err error) error {
	failed := toConnect
	var untrusted *HostKeyError
	var unidentified keyError
	switch {
	case errors.As(err, &untrusted), errors.Is(err, errCertificate):
		failed = toTrust
	case errors.As(err, &unidentified):
		failed = toIdentify
	}
	var used []string
	for _, keyword := range unsupported[failed] {
		if v := e.value(keyword); e.hasEffect(keyword, v) {
			used = append(used, keyword+" "+v)
		}
	}
	if len(used) > 0 {
		err = fmt.Errorf("%w (the SSH configuration has %s, which requorum does not support)", err,
			strings.Join(used, ", "))
	}
	if e.unread != "" {
		err = fmt.Errorf("%w (%s)", err, e.unread)
	}
	return err
}

// hasEffect reports whether ssh(1) would do something because of a setting.
func (e *evaluated) hasEffect(keyword, value string) bool {
	if keyword == "stricthostkeychecking" { // "ask" and "true" do not trust an unknown key
		return value == "accept-new" || value == "false"
	}
	if slices.Contains([]string{"", "any", "no", "false", "internal"}, value) {
		return false
	}
	file := ""
	switch keyword {
	case "controlpath": // ssh uses an open connection, or makes one
		file = value
	case "gssapiauthentication": // Debian and Fedora switch it on everywhere, with or without Kerberos
		file = cmp.Or(os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf")
	default:
		return true
	}
	_, err := os.Stat(file)
	return err == nil
}
