package setup

import (
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
)

// This file has the configuration that repair writes if there is none. The next repair writes it again from what it
// finds, unless the operator has edited it.

func repairFile(f config.Flags) string {
	return filepath.Join(RepairDir(f.SpoolDir), f.Cluster+".yaml")
}

func repairStore(f config.Flags) string { return filepath.Join(RepairDir(f.SpoolDir), "backups") }

// WriteForRepair writes a configuration and creates its store, both beside the spool of the flags, and returns the
// file. The error is a [ChoiceError] if the operator must complete the file. The caller has asked [FindEditedRepair].
func (c *FoundCluster) WriteForRepair(f config.Flags, host string) (string, error) {
	dir, store, file := RepairDir(f.SpoolDir), repairStore(f), repairFile(f)
	if err := errors.Join(os.MkdirAll(filepath.Dir(dir), 0o755), os.MkdirAll(store, 0o700)); err != nil {
		return "", err
	}
	d, err := c.draftForRepair(f, host, store, dir)
	if err != nil {
		return "", err
	}
	if err := disk.Replace(file, config.WithChecksum([]byte(d.Text())), disk.ShareWithGroup); err != nil || d.Complete() {
		return file, err
	}
	return "", askToComplete(file, f.Cluster)
}

// PreviewForRepair returns the configuration of [FoundCluster.WriteForRepair], and writes only below the directory
// scratch. If the operator must complete the configuration, it writes that file too, and returns a [ChoiceError].
func (c *FoundCluster) PreviewForRepair(f config.Flags, host, scratch string) (*config.Config, error) {
	if !c.complete() {
		_, err := c.WriteForRepair(f, host)
		return nil, err
	}

	file, store := repairFile(f), repairStore(f)
	if _, err := os.Stat(store); errors.Is(err, fs.ErrNotExist) { // else the backups of earlier repairs count
		store = filepath.Join(scratch, "backups")
		if err := os.Mkdir(store, 0o700); err != nil {
			return nil, err
		}
	}
	f.SpoolDir, f.AllowTmpfsSpool = filepath.Join(scratch, "spool"), true
	d, err := c.draftForRepair(f, host, store, scratch)
	if err != nil {
		return nil, err
	}
	return config.ParseTolerant(file, []byte(d.Text()), os.LookupEnv)
}

// draftForRepair returns the configuration for a store directory. It saves the password of the flags in passwordDir.
func (c *FoundCluster) draftForRepair(f config.Flags, host, store, passwordDir string) (Draft, error) {
	f.Stores = []string{(&url.URL{Scheme: "file", Path: store}).String()}
	if f.Password != "" {
		f.PasswordFile = filepath.Join(passwordDir, f.Cluster+".password")
		if err := disk.Replace(f.PasswordFile, []byte(f.Password), disk.ShareWithGroup); err != nil {
			return Draft{}, err
		}
	}
	d := c.Draft(f, host)
	d.isForRepair = true
	return d, nil
}

func askToComplete(file, cluster string) error {
	return ChoiceError("it is unknown how every member is started: complete members in " + file + ", then: " +
		message.QuoteCommand("requorum", "-c", file, "repair", cluster))
}

// FindEditedRepair returns the configuration of an earlier repair under the name in the flags if the operator has
// edited it, or else "". The files of earlier versions have no checksum, and count as edited. The error is a
// [ChoiceError] if the file lacks members, or has none of found, which can be nil.
func FindEditedRepair(f config.Flags, found *FoundCluster) (string, error) {
	file := repairFile(f)
	text, err := disk.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	if config.IsUnedited(text) {
		return "", nil
	}
	cfg, err := config.ParseTolerant(file, text, os.LookupEnv)
	if err != nil {
		return "", err
	}
	cl, err := cfg.Cluster(f.Cluster)
	if err != nil {
		return "", err
	}
	isConfigured := func(m foundMember) bool { return slices.ContainsFunc(cl.Members, m.hasPeerURL) }
	switch {
	case len(cl.Members) == 0:
		return "", askToComplete(file, f.Cluster)
	case found != nil && !slices.ContainsFunc(found.members, isConfigured):
		return "", ChoiceError(file + " was edited, and has other members: give this cluster another name, as in " +
			"requorum repair NAME, or remove the file")
	}
	return file, nil
}
