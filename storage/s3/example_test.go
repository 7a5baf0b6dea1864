package s3_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

	"github.com/requorum/requorum/storage/s3"
)

// This example lists a bucket. A local server with a fixed answer takes the place of S3.
func Example() {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `<ListBucketResult>
			<Contents><Key>etcd/dcs/note</Key><Size>5</Size></Contents>
		</ListBucketResult>`)
	}))
	defer server.Close()

	ctx := context.Background()
	store, err := s3.New(ctx, s3.Options{
		Bucket: "backups", Prefix: "etcd", Region: "us-east-1", Endpoint: server.URL,
		AccessKeyID: "example", SecretAccessKey: "example",
	})
	if err != nil {
		log.Fatal(err)
	}
	for object, err := range store.List(ctx, "dcs/", "") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(object.Key, object.Size)
	}
	// Output: dcs/note 5
}
