package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"

	"filippo.io/age"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/setting"
)

var (
	addressKey  = regexp.MustCompile(`[._](endpoints?|servers?|url|host|rest|jump|listen)(\[\d+\])?$`)
	commandKey  = regexp.MustCompile(`\.service\.(start|stop|status|inhibit|allow)$|(\]\.command|\.after_restore)\.run$`)
	filesKey    = regexp.MustCompile(`\.files(\[\d+\])?$`)
	templateKey = regexp.MustCompile(`\.webhook\.template$`)
	onlyProgram = regexp.MustCompile(`^[\w/.-]+$`)
)

// mayHaveSecret reports whether a value is free text, in which a password cannot be recognized.
func mayHaveSecret(key, value string) bool {
	return !soleVariable.MatchString(value) &&
		(templateKey.MatchString(key) || commandKey.MatchString(key) && !onlyProgram.MatchString(value))
}

// namesKeys reports whether a setting of this type has prefixes of etcd's keys. init takes them from the cluster.
func namesKeys(t reflect.Type) bool {
	return t == reflect.TypeFor[[]Agent]() || t == reflect.TypeFor[[]KeyPrefix]()
}

// sealTo encrypts data to the recipients of a cluster, or else to the implied ones.
func (c *Cluster) sealTo(data []byte, implied []age.Recipient) ([]byte, error) {
	to, err := archive.ParseRecipients(setting.Texts(c.Recipients))
	if err != nil {
		return nil, err
	}
	if len(to) == 0 {
		to = implied
	}
	var b bytes.Buffer
	w, err := age.Encrypt(&b, to...)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(data)
	err = errors.Join(err, w.Close())
	return b.Bytes(), err
}

// Unseal returns a configuration from a manifest with what is encrypted in it.
func Unseal(raw json.RawMessage, ids []age.Identity) (json.RawMessage, error) {
	var s storedConfig
	if json.Unmarshal(raw, &s) != nil || s.Sealed == nil || len(ids) == 0 {
		return raw, nil //nolint:nilerr // FromManifest reports it
	}
	r, err := age.Decrypt(bytes.NewReader(s.Sealed), ids...)
	if err != nil {
		return nil, fmt.Errorf("%w: the commands in the configuration: %w", archive.ErrCannotDecrypt, err)
	}
	return io.ReadAll(r)
}
