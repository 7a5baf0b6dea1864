package e2e

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// An etcd that repair starts gets no proxy and no secret of a store, but the other variables.
func TestStartedEtcdLacksOwnVariables(t *testing.T) {
	t.Parallel()
	inPrivate(t, `up one 2379; etcd=$!; $init
printf 'HTTPS_PROXY=http://ann:hidden@127.0.0.1:1\nDOCKER_HOST=kept\n' >requorum.environment
sed -i 's|^stores:|&\n  idle: {s3: {bucket: b, endpoint: "http://127.0.0.1:1", access_key: a, secret_key: "${S3}"}}|' \
	requorum.yaml
kill -9 $etcd; wait $etcd || true
env -u HTTPS_PROXY -u https_proxy -u DOCKER_HOST http_proxy=http://hidden.invalid AWS_SECRET_ACCESS_KEY=hidden \
	S3=hidden-too NODE=kept requorum repair --yes
tr '\0' '\n' </proc/$(pgrep -x etcd)/environ >inherited
if grep hidden inherited; then false; fi
grep =kept inherited; grep ^PATH= inherited`).Exits(t, command.ExitOK, "DOCKER_HOST=kept", "NODE=kept")
}
