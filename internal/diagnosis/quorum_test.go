package diagnosis

import (
	"testing"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/repository"
)

func TestQuestionAboutAStoreNamesMissingCredentials(t *testing.T) {
	f := decodeFacts(t, []byte("are: [wiped, wiped, stale]\nstores: {unseen: [no credentials were found]}"))
	f.Stores.Unlisted = &repository.StoreError{Store: "main",
		Err: &storage.Error{Kind: storage.ErrNoCredentials, Advice: "set the key"}}
	if otherwise := Find(f).OfQuorum().Otherwise; len(otherwise) == 0 || otherwise[0].First != "set the key" {
		t.Errorf("instead of the restore: %+v", otherwise)
	}
}
