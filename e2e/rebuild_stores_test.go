package e2e

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The URL names the directory above the store. The configuration keeps its store, and the command can be repeated.
func TestRebuildFromTheDirectoryAbove(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	withOldMachine(t, `
replace
repair="requorum repair --store $top --identity-file requorum.key --yes --successor m1=n1@10.9.0.2"
$repair || echo "unanswered: $?"
$repair --fenced m1
grep -F 'stores: [main]' requorum.yaml; test ! -e $top/store/store`).Exits(t, command.ExitOK,
		"unanswered: 14", "continuing with", "dcs is rebuilt")
}

// The disk of the store has another mount point. The old one stays only if this machine is set up to mount it.
func TestRebuildFromAnotherMountPoint(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	withOldMachine(t, `
mkdir $top/was $top/now; mount -t tmpfs none $top/was; cp -a $top/store $top/was
cd ../old; sed -i "s|path: $top/store[^}]*|path: $top/was/store, mounted: true|" requorum.yaml
requorum backup dcs; cd ../new
mount --bind $top/was $top/now; umount $top/was; replace

unshare -m sh -c "mount -t tmpfs none /etc; echo 'server:/x $top/was nfs nofail' >/etc/fstab
	requorum config recover dcs --store $top/now/store --identity-file requorum.key -f -" | grep -F '[recovered, main]'
requorum repair --store $top/now/store --identity-file requorum.key --yes --fenced m1 --successor m1=n1@10.9.0.2
requorum backup dcs`).Exits(t, command.ExitOK, "If --store is its new place", "--store replaces", "dcs is rebuilt")
}

// Neither the configuration nor the etcd of another cluster stands for the one in the store.
func TestRebuildBesideAnotherCluster(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	withOldMachine(t, `
replace; up other 2379; mkdir $top/byflags
requorum backup dcs --store $top/byflags --endpoints 10.9.0.2:2379 --spool-dir spool --allow-tmpfs-spool
requorum repair --store $top/byflags --yes || echo "beside another etcd: $?"

echo "{clusters: {other: {endpoints: ['http://127.0.0.1:2379'], stores: [s]}}, stores: {s: {file: {path: s}}}}" \
	>requorum.yaml
requorum keygen --signing -f requorum-signing.key
$answered 2>refusal || echo "beside another configuration: $?"; cat refusal
$(grep '^ *requorum .*--config' refusal | sed 's/#.*//')
mv requorum-dcs.yaml requorum.yaml
grep 'signing_key_file: requorum-signing-2.key' requorum.yaml`).Exits(t, command.ExitOK,
		"beside another etcd: 2", "shares no member",
		"beside another configuration: 2", "no cluster in requorum.yaml has these backups", "dcs is rebuilt")
}

// A share at another mount point keeps its protection against an empty mount point.
func TestRebuildKeepsMounted(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	besideShare(t, `mkdir only moved new; cd only
requorum init one --store $PWD/../mnt/only --unencrypted --spool-dir s --allow-tmpfs-spool
cd ..; mount --bind mnt moved; umount mnt; cd new
ends 0 config recover one --store ../moved/only; has config "of --store replaces"
grep -A1 moved/only requorum.yaml; grep 'mounted: true' requorum.yaml`).Exits(t, command.ExitOK)
}
