package config

import (
	"crypto/sha256"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/setting"
)

// A NamedFile is a file on this machine with the key that names it, such as clusters.dcs.tls.ca.
type NamedFile struct {
	Key  string
	Path string
}

// ConnectionFiles returns the files with which a cluster, its agents and its stores are reached: certificates, their
// keys, and secrets.
func (c *Config) ConnectionFiles(cl *Cluster) []NamedFile {
	key := "clusters." + cl.Name
	all := slices.Concat(filesIn(reflect.ValueOf(cl.Access), key), filesIn(reflect.ValueOf(cl.Agents), key+".agents"))
	for _, name := range cl.Stores {
		all = append(all, filesIn(reflect.ValueOf(c.Stores[name]), "stores."+name)...)
	}
	return all
}

// ServiceFiles returns the files that the packaged service may read for all clusters. It gets no access to hosts.
func (c *Config) ServiceFiles() []NamedFile {
	return slices.DeleteFunc(filesIn(reflect.ValueOf(c), ""), func(f NamedFile) bool {
		return strings.HasPrefix(f.Key, ".ssh.") || strings.HasSuffix(f.Key, ".kubeconfig") ||
			strings.HasSuffix(f.Key, ".etcd_binary")
	})
}

// FilesHash returns a text that changes with those [Config.ConnectionFiles] that are read when a client is made. Client
// certificates do not count, because each handshake reads them.
func (c *Config) FilesHash(cl *Cluster) string {
	var sums strings.Builder
	for _, f := range c.ConnectionFiles(cl) {
		if !strings.HasSuffix(f.Key, ".tls.cert") && !strings.HasSuffix(f.Key, ".tls.key") {
			data, _ := disk.ReadFile(f.Path) // the client reports the error
			fmt.Fprintf(&sums, "%x", sha256.Sum256(data))
		}
	}
	return sums.String()
}

func filesIn(v reflect.Value, key string) (all []NamedFile) {
	switch v = reflect.Indirect(v); {
	case !v.IsValid():
	case v.Type() == reflect.TypeFor[File]() && v.String() != "":
		all = append(all, NamedFile{key, v.String()})
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			all = append(all, filesIn(v.Index(i), setting.Item(key)(i))...)
		}
	case v.Kind() == reflect.Map:
		for name, value := range v.Seq2() {
			all = append(all, filesIn(value, key+"."+name.String())...)
		}
	case v.Kind() == reflect.Struct:
		for _, f := range fields(v.Type()) {
			all = append(all, filesIn(v.FieldByIndex(f.index), key+"."+f.name)...)
		}
	}
	return all
}
