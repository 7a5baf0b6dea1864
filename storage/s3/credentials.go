package s3

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
)

// renewedCredentials follows the shared files of AWS, which the SDK reads only once. Other programs write temporary
// keys there.
type renewedCredentials struct {
	load func(context.Context) (aws.Config, error)

	mu       sync.Mutex
	provider aws.CredentialsProvider
	stamp    string // of the files, before provider was made
}

// stampSharedFiles returns a text that changes with the shared files.
func stampSharedFiles() (stamp string) {
	for _, file := range []string{
		cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename()),
		cmp.Or(os.Getenv("AWS_CONFIG_FILE"), config.DefaultSharedConfigFilename()),
	} {
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
			stamp += fmt.Sprintln(file, info.ModTime().UnixNano(), info.Size())
		}
	}
	return stamp
}

// Retrieve implements [aws.CredentialsProvider]. While the files are missing or wrong, it keeps the earlier keys.
func (r *renewedCredentials) Retrieve(ctx context.Context) (aws.Credentials, error) {
	r.mu.Lock()
	if stamp := stampSharedFiles(); stamp != r.stamp && stamp != "" {
		if cfg, err := r.load(ctx); err == nil {
			r.provider, r.stamp = cfg.Credentials, stamp
		}
	}
	provider := r.provider
	r.mu.Unlock()
	return provider.Retrieve(ctx)
}
