package setup

import (
	"slices"
	"testing"

	"github.com/requorum/requorum/internal/etcd"
)

func TestFindLocks(t *testing.T) {
	var got []string
	for _, l := range findLocks(etcd.KeyList{
		{Key: []byte("/app/node1"), Lease: 1},
		{Key: []byte("/job/a1"), Lease: 0xa1},
		{Key: []byte("/vault/core/lock/b1"), Lease: 0xb1, Value: []byte("id")},
		{Key: []byte("/vault/core/lock/b2"), Lease: 0xb2},
		{Key: []byte("chief/c1"), Lease: 0xc1, Value: []byte("a")},
		{Key: []byte("chief/c2"), Lease: 0xc2, Value: []byte("b")},
	}) {
		got = append(got, l.String()+" - "+l.entry())
	}
	want := []string{
		"Vault's lock /vault/core/lock/ - leased: {prefix: /vault/core/lock/, count: 2}",
		"the election chief/ - leased: {prefix: chief/, count: 1}",
		"the lock /job/ - leased: {prefix: /job/} # a lock; add count: 1 if it is always held",
	}
	if !slices.Equal(got, want) {
		t.Errorf("found %q", got)
	}
}
