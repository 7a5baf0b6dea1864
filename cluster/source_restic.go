package cluster

import (
	"net/url"
	"regexp"
	"strings"

	"github.com/requorum/requorum/internal/message"
)

// A StoreSpellingError is a usage error about a store that was written as restic writes it.
type StoreSpellingError struct{ Given, Meant string }

// Error leaves out what was given, because that can have a password.
func (e *StoreSpellingError) Error() string {
	return "--store has restic's form of a bucket: write " + message.QuoteCommand(e.Meant)
}

var (
	// resticBucket matches s3:http://HOST/BUCKET/PREFIX, and s3:HOST/BUCKET/PREFIX if HOST has a dot or a port.
	resticBucket = regexp.MustCompile(`^s3:(?:(https?)://(?:[^/]*@)?([^/]+)|([^/@]*[.:][^/@]*))/([^/].*)$`)
	awsHost      = regexp.MustCompile(`^s3(?:[.-]([a-z]{2}-[a-z-]+-\d))?\.amazonaws\.com$`)
)

// refuseResticStore returns an error with our URL for the same place, if a store is a bucket in restic's form.
func refuseResticStore(store string) error {
	parts := resticBucket.FindStringSubmatch(store)
	if parts == nil {
		return nil
	}
	endpoint := url.URL{Scheme: parts[1], Host: parts[2] + parts[3]}
	if endpoint.Scheme == "" {
		endpoint.Scheme = "https"
	}

	meant := "s3://" + strings.TrimRight(parts[4], "/")
	switch aws := awsHost.FindStringSubmatch(endpoint.Host); {
	case aws == nil:
		meant += "?endpoint=" + endpoint.String()
	case aws[1] != "":
		meant += "?region=" + aws[1]
	}
	return message.Usage("%w", &StoreSpellingError{Given: store, Meant: meant})
}
