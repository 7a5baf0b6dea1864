package config

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/azure"
	"github.com/requorum/requorum/storage/file"
	"github.com/requorum/requorum/storage/s3"
)

// Store is one place for backups. Its fields besides Name are all kinds of stores, of which exactly one is set. A new
// kind is a line here: everything else is in its package, as [storeSettings].
type Store struct {
	// Name is the key under stores.
	Name string `yaml:"-"`

	S3    *s3.Config    `yaml:"s3"`
	File  *file.Config  `yaml:"file"`
	Azure *azure.Config `yaml:"azure"`
}

// storeSettings are the settings of one kind of store, the Config of its package. They can implement
// [setting.FileChecker] too.
type storeSettings interface {
	// FromURL returns the values of keys that are in a store's URL before its query. The URL's scheme is the key of
	// the kind. The query can have further keys. The receiver may be nil.
	FromURL(u *url.URL) (map[string]string, error)
	// Check reports values that do not fit each other. It connects to nothing. Values that were reported already are
	// empty.
	Check(s setting.Section)
	// Place distinguishes places of one kind; "" if the place is not known.
	Place() string
	// Open returns the store, and reads the files of secrets for it. It connects to nothing.
	Open(ctx context.Context) (storage.Store, error)
}

// Open returns the store, and connects to nothing.
func (s *Store) Open(ctx context.Context) (storage.Store, error) {
	kind, ok := setKind[storeSettings](*s)
	if !ok {
		return nil, fmt.Errorf("store %s is of no kind", s.Name)
	}
	opened, err := kind.settings.Open(ctx)
	if err != nil {
		return nil, fmt.Errorf("store %s: %w", s.Name, err)
	}
	return opened, nil
}

// OpenRetrying is like Open, but the requests of the store are repeated after errors that may pass. If ctx has a
// [timeout.Memory], an unreachable store is waited for only once.
func (s *Store) OpenRetrying(ctx context.Context) (storage.Store, error) {
	opened, err := s.Open(ctx)
	if err != nil {
		return nil, err
	}
	if memory := timeout.MemoryIn(ctx); memory != nil {
		return storage.WaitOnce(opened, memory, s.Name), nil
	}
	return storage.Retry(opened, storage.RetryOptions{}), nil
}

// Key returns the key of the store's location, such as stores.main.s3.bucket: the first required key of its kind.
func (s *Store) Key() string {
	key := "stores." + s.Name
	if kind, ok := setKind[storeSettings](*s); ok {
		key += "." + kind.key
		for _, f := range fields(kind.typ) {
			if f.required {
				return key + "." + f.name
			}
		}
	}
	return key
}

// Same reports whether two stores are the same location.
func (s *Store) Same(o *Store) bool { return s.place() != "" && s.place() == o.place() }

// place returns the location of the store's objects, or "" if it is unknown.
func (s *Store) place() string {
	kind, ok := setKind[storeSettings](*s)
	if !ok || kind.settings.Place() == "" {
		return ""
	}
	return kind.key + " " + kind.settings.Place()
}

// Secrets returns the secrets in the settings, and the current content of secret files.
func (s *Store) Secrets() ([]string, error) {
	var all []string
	var errs []error
	for name, value := range s.written() {
		switch value := value.(type) {
		case Secret:
			all = append(all, name+"="+value.Reveal())
		case File:
			if strings.HasSuffix(name, "_file") {
				secret, err := setting.ReadSecret(value)
				errs = append(errs, err)
				all = append(all, name+"="+secret.Reveal())
			}
		}
	}
	slices.Sort(all)
	return all, errors.Join(errs...)
}

// Inline returns the store in the form of a configuration file, as one line of JSON. Secrets are redacted.
func (s *Store) Inline() (string, error) {
	kind, _ := setKind[storeSettings](*s)
	text, err := json.Marshal(map[string]any{kind.key: s.written()})
	return string(text), err
}

// URL returns the store as a value of --store, which [ParseStoreURL] reads. It leaves out the credentials.
func (s *Store) URL() string {
	kind, _ := setKind[storeSettings](*s)
	u, query := url.URL{Scheme: kind.key}, url.Values{}
	for name, value := range s.written() {
		_, isSecret := value.(Secret)
		isCredential := isSecret || name == "access_key" || strings.HasSuffix(name, "_file")

		switch text := fmt.Sprint(value); {
		case name == "bucket", name == "container":
			u.Host = text
		case name == "prefix", name == "path":
			u.Path = path.Join("/", text)
		case !isCredential && s.File == nil: // the URL of a directory has no parameters
			query.Set(name, text)
		}
	}

	u.RawQuery = query.Encode()
	return u.String()
}

// written returns the settings that are not zero, by their keys.
func (s *Store) written() map[string]any {
	all := map[string]any{}
	kind, ok := setKind[storeSettings](*s)
	if !ok {
		return all
	}
	v := reflect.ValueOf(kind.settings).Elem()
	for _, f := range fields(kind.typ) {
		if value := v.FieldByIndex(f.index); !value.IsZero() {
			all[f.name] = value.Interface()
		}
	}
	return all
}
