package machine

import (
	"slices"
	"testing"
)

// The expected values are those that systemd gives to a service.
func TestEnvironmentFile(t *testing.T) {
	for text, want := range map[string][]string{
		"A=1\nexport ETCD_NAME=m1\nB=2":                           {"A=1", "B=2"},
		"# A=1\n; B=2\n\nno assignment\n C = 3 \r\nD=":            {"C=3", "D="},
		"A='one' \nB=\"t\\$w\\\"o\\d\"\nC=it's \"so\"\n":          {"A=one", `B=t$w"o\d`, `C=it's "so"`},
		"A=one \\\n two\nB=\"a\nb\"'c'd\nC=x\\ y\n":               {"A=one  two", "B=a\nbcd", "C=x y"},
		"1A=1\nA-B=2\nETCD_INITIAL_CLUSTER=a=http://a,b=http://b": {"ETCD_INITIAL_CLUSTER=a=http://a,b=http://b"},
	} {
		if got := ParseEnvironmentFile(text); !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
