package etcd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"syscall"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/storage/catalog"
)

// Memory is where [Client.Follow] finds the members when no typed endpoint serves. All fields are optional.
type Memory struct {
	// SpoolDir keeps the members for later processes of this user with the same Name and endpoints.
	SpoolDir string
	Name     string
	// NewestBackup returns the manifest of the newest backup. It is called only if no member in the spool serves.
	NewestBackup func(context.Context) (catalog.Manifest, error)
}

// otherMembers are the voters of a cluster to which no typed endpoint leads. The spool has them as JSON.
type otherMembers struct {
	ClusterID uint64        `json:"cluster_id"`
	Members   []otherMember `json:"members"`
	// Typed are the typed endpoints that are known to have led to members of this cluster, now or earlier.
	Typed []string `json:"typed,omitempty"`
}

type otherMember struct {
	ID   uint64   `json:"id"`
	URLs []string `json:"urls"` // its client URLs that may be used
	// Monitored is the URL at which no response counts as a failure, usually because the member has responded there.
	Monitored string `json:"monitored,omitempty"`
}

func (o otherMembers) urls() (all []string) {
	for _, m := range o.Members {
		all = append(all, m.URLs...)
	}
	return all
}

// memberFile returns the path of the remembered members, or "" without a spool.
func (c *Client) memberFile() string {
	memory := c.options.Memory
	if memory.SpoolDir == "" {
		return ""
	}
	key := fmt.Sprintf("%d %q %q", os.Geteuid(), memory.Name, slices.Sorted(slices.Values(c.options.Endpoints)))
	return filepath.Join(memory.SpoolDir, fmt.Sprintf("members-%.8x.json", sha256.Sum256([]byte(key))))
}

// recall returns the members that were last seen. It ignores a file that is damaged, or that belongs to another user,
// because the file decides who gets the password.
func (c *Client) recall() otherMembers {
	f, err := os.OpenFile(c.memberFile(), os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return c.others
	}
	defer f.Close()

	var stat syscall.Stat_t
	var found otherMembers
	isOwn := syscall.Fstat(int(f.Fd()), &stat) == nil && int(stat.Uid) == os.Geteuid()
	if !isOwn || json.NewDecoder(f).Decode(&found) != nil {
		return c.others
	}
	return found
}

// remember replaces the remembered members.
func (c *Client) remember(others otherMembers) {
	path := c.memberFile()
	c.others = otherMembers{}
	if path != "" && !reflect.DeepEqual(c.recall(), others) {
		if err := writeMembers(path, others); err != nil { // a backup reports a spool that is not writable
			c.options.Log.Debug("the members are not remembered", "error", err)
		}
	}
	c.others = others
}

func writeMembers(path string, others otherMembers) error {
	if len(others.Members) == 0 {
		if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}

	data, err := json.Marshal(others)
	if err := cmp.Or(err, disk.MkdirAll(filepath.Dir(path))); err != nil {
		return err
	}
	return disk.Replace(path, append(data, '\n'), nil)
}

// readStoredMembers returns the members of the newest backup. Whoever can write to the store can choose their URLs and
// ids, so the manifest must be signed, or TLS must prove that a server belongs to the cluster.
func (c *Client) readStoredMembers(ctx context.Context, remembered otherMembers) otherMembers {
	if c.options.Memory.NewestBackup == nil {
		return otherMembers{}
	}
	manifest, err := c.options.Memory.NewestBackup(ctx)
	if err != nil || !manifest.Signed && !c.verifiesServers() {
		return otherMembers{}
	}

	var list Membership
	list.ClusterID, _ = strconv.ParseUint(manifest.ClusterID, 16, 64) // no server has the id 0
	for _, m := range manifest.Members {
		id, _ := strconv.ParseUint(m.ID, 16, 64)
		list.Members = append(list.Members, Member{ID: id, ClientURLs: m.ClientURLs, IsLearner: m.Learner})
	}
	return c.selectOthers(list, remembered)
}

// verifiesServers reports whether TLS accepts only servers that the user has chosen, by their CA or by their name.
// Anyone can get a certificate for a host of their own from the authorities of the system.
func (c *Client) verifiesServers() bool {
	config := c.options.TLS
	return c.usesTLS() && config != nil && !config.InsecureSkipVerify &&
		(config.RootCAs != nil || config.ServerName != "")
}
