package s3

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/storage/storagetest"
)

// listing returns a store whose server answers each listing with these keys, or refuses it.
func listing(t *testing.T, keys []string, refuses func(*http.Request) bool) *Store {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if refuses != nil && refuses(r) {
			http.Error(w, "<Error><Code>InvalidRequest</Code></Error>", http.StatusBadRequest)
			return
		}
		fmt.Fprintf(w, "<ListBucketResult><Contents><Key>%s</Key></Contents></ListBucketResult>",
			strings.Join(keys, "</Key></Contents><Contents><Key>"))
	}))
	t.Cleanup(server.Close)
	return adjusted(t, Options{Bucket: "b", Endpoint: server.URL, AccessKeyID: "a", SecretAccessKey: "s"})
}

func TestListInAnyOrderWithStrayKeys(t *testing.T) {
	onlyFolders := func(r *http.Request) bool {
		return r.URL.Query().Has("start-after") || !strings.HasSuffix(r.URL.Query().Get("prefix"), "/")
	}
	for _, refuses := range []func(*http.Request) bool{nil, onlyFolders} {
		s := listing(t, []string{"a/k9", "z", "a/k3/", "a/k2/b", "a/k11", "a/k2-b", "a/k9", "a/j"}, refuses)
		if got := storagetest.Keys(t, s, "a/k", "a/k11"); !slices.Equal(got, []string{"a/k2-b", "a/k2/b", "a/k9"}) {
			t.Errorf("listed %q", got)
		}
	}
}

// A long listing in order is passed on, so a later key out of order must be an error.
func TestLongListing(t *testing.T) {
	var keys []string
	for i := range trustedAfter + 1 {
		keys = append(keys, fmt.Sprintf("k%06d", i))
	}
	var got int
	var last error
	for _, last = range listing(t, append(keys, "a"), nil).List(t.Context(), "", "") {
		got++
	}
	if got != len(keys)+1 || last == nil || !strings.Contains(last.Error(), "order") {
		t.Errorf("%d keys, %v", got, last)
	}
	if got := storagetest.Keys(t, listing(t, append([]string{"z"}, keys...), nil), "", ""); !slices.Equal(got,
		append(keys, "z")) {
		t.Errorf("%d keys, or not in order", len(got))
	}
}

func TestListingThatRepeatsItself(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>x</NextContinuationToken>"+
			"</ListBucketResult>")
	}))
	defer server.Close()
	s := adjusted(t, Options{Bucket: "b", Endpoint: server.URL, AccessKeyID: "a", SecretAccessKey: "s"})
	var last error
	for _, err := range s.List(t.Context(), "", "") {
		last = err
	}
	if last == nil || !strings.Contains(last.Error(), "not how to ask") {
		t.Errorf("the listing ends with %v", last)
	}
}

func TestHugeListingPage(t *testing.T) {
	var last error
	for _, err := range listing(t, []string{strings.Repeat("k", maxAnswer)}, nil).List(t.Context(), "", "") {
		last = err
	}
	if last == nil || !strings.Contains(last.Error(), "too large") {
		t.Errorf("the listing ends with %v", last)
	}
}

// XML cannot contain a control character, so one stray key must not spoil the listing.
func TestListWithEncodedKeys(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "<ListBucketResult><EncodingType>%s</EncodingType><Contents><Key>a%%01b</Key></Contents>"+
			"<Contents><Key>a%%2Fb%%2Bc</Key></Contents></ListBucketResult>", r.URL.Query().Get("encoding-type"))
	}))
	defer server.Close()
	s := adjusted(t, Options{Bucket: "b", Endpoint: server.URL, AccessKeyID: "a", SecretAccessKey: "s"})
	if got := storagetest.Keys(t, s, "", ""); !slices.Equal(got, []string{"a/b+c"}) {
		t.Errorf("listed %q", got)
	}
}
