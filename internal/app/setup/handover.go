package setup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/recovery/restorefiles"
	"github.com/requorum/requorum/internal/sys/copies"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/internal/text/setting"
)

// HandOver gives the service, or cron if service is nil, what it lacks for a cluster. If that includes secrets, it
// first calls confirm with a line for each. After an error of confirm, nothing is changed. stored reads the
// files of the cluster.
func HandOver(ctx context.Context, cfg *config.Config, cl *config.Cluster, service *Service,
	stored restorefiles.Collector,
	confirm func(receiver string, secrets []string) error) error {
	receiver := "cron"
	if service != nil {
		receiver = "the service (user " + serviceUser + ")"
		if err := service.findObstacle(ctx, cfg, cl); err != nil {
			return fmt.Errorf("the service is not started, because %w", err)
		}
	}
	h, err := planHandover(ctx, cfg, cl, service)
	if err != nil {
		return err
	}
	if service != nil && cl.HasRemoteFiles() {
		h.fetched, h.fetchedTo = fetchFiles(ctx, stored), stored.Copies
	}
	if secrets := h.secrets(); len(secrets) > 0 {
		if err := confirm(receiver, secrets); err != nil {
			return err
		}
	}
	return h.apply()
}

// A handover is what a service or cron lacks to work with a configuration that works in the shell of a person. It never
// includes access to SSH, Docker or the API of Kubernetes.
type handover struct {
	configFile string
	logins     map[string]setting.Login // by store
	files      []config.NamedFile       // to copy for the service
	service    *Service                 // nil for cron
	lockedOut  []string                 // see [Service.findLockedOut]

	fetched   map[string][]byte // the files of other machines, on which the service cannot log in
	fetchedTo copies.Dir
}

// planHandover finds out what must be handed over for a cluster, and changes nothing. service is nil for cron, which
// runs as the same user.
func planHandover(ctx context.Context, cfg *config.Config, cl *config.Cluster, service *Service) (handover, error) {
	h := handover{configFile: cfg.File, service: service, logins: map[string]setting.Login{}}
	files := cfg.ConnectionFiles(cl)
	for _, name := range cl.Stores {
		login, err := cfg.Stores[name].FindLogin(ctx)
		if err != nil {
			return h, fmt.Errorf("store %s: %w", name, err)
		}
		if login.Temporary {
			return h, fmt.Errorf("the credentials of store %s, from %s, are temporary: use an access key that does not "+
				"expire, or the role of this machine", name, login.Source)
		}
		if ca := absolute(login.Settings["ca"]); ca != "" {
			login.Settings["ca"] = ca
			files = append(files, config.NamedFile{Key: "stores." + name + ".ca", Path: ca})
		}
		h.logins[name] = login
	}
	if service == nil {
		return h, nil
	}
	if !cl.HasRemoteFiles() && len(cl.Recipients) > 0 {
		for _, path := range cl.Files {
			if _, err := os.Stat(string(path)); err == nil { // else each backup warns of it
				files = append(files, config.NamedFile{Key: "clusters." + cl.Name + ".files", Path: string(path)})
			}
		}
	}
	h.lockedOut = service.findLockedOut(ctx, cfg)
	h.files = chooseCopies(files, func(path string) bool {
		return !slices.Contains(h.lockedOut, path) && !service.canRead(ctx, path)
	})
	h.files = slices.DeleteFunc(h.files, func(f config.NamedFile) bool { return h.copies().Has(f.Path) })
	return h, nil
}

// fetchFiles returns the files that can be read. Each backup warns of the others.
func fetchFiles(ctx context.Context, stored restorefiles.Collector) map[string][]byte {
	stored.APIServer = "" // its files are on this machine
	found, _ := stored.Collect(ctx)
	return found
}

// chooseCopies returns the files that are unreadable. The files of one tls count together, because a renewal can
// change who may read them, and because a certificate and its key must be renewed at the same time.
func chooseCopies(files []config.NamedFile, isUnreadable func(path string) bool) (chosen []config.NamedFile) {
	group := func(f config.NamedFile) string {
		if owner, _, isTLS := strings.Cut(f.Key, ".tls."); isTLS {
			return owner
		}
		return f.Path
	}
	needed := map[string]bool{}
	for _, f := range files {
		needed[group(f)] = needed[group(f)] || isUnreadable(f.Path)
	}
	for _, f := range files {
		if needed[group(f)] && !slices.ContainsFunc(chosen, func(c config.NamedFile) bool { return c.Path == f.Path }) {
			chosen = append(chosen, f)
		}
	}
	return chosen
}

func (h handover) copies() copies.Dir { return copies.In(filepath.Dir(h.configFile)) }

func (h handover) secretFile(store string) string {
	return filepath.Join(filepath.Dir(h.configFile), "requorum-"+store+".secret")
}

// secrets describes each secret that apply would hand over, in one line.
func (h handover) secrets() (lines []string) {
	for _, store := range slices.Sorted(maps.Keys(h.logins)) {
		if login := h.logins[store]; !login.Secret.IsZero() {
			lines = append(lines, fmt.Sprintf("the secret of store %s, from %s: saved as %s", store,
				safetext.Line(login.Source), h.secretFile(store)))
		}
	}
	for _, f := range h.files {
		lines = append(lines, fmt.Sprintf("%s (%s): a copy in %s follows its renewal", safetext.Line(f.Path), f.Key,
			h.copies()))
	}
	for _, path := range h.lockedOut {
		lines = append(lines, safetext.Line(path)+": it gets the group "+serviceUser)
	}
	for _, path := range slices.Sorted(maps.Keys(h.fetched)) {
		if !h.fetchedTo.Has(path) {
			lines = append(lines, fmt.Sprintf("%s of another machine: a copy in %s, which init and the daily check renew",
				safetext.Line(path), h.fetchedTo))
		}
	}
	return lines
}

// apply saves the secrets, names them in the configuration, and copies the files. It can be repeated.
func (h handover) apply() error {
	for _, path := range h.lockedOut {
		if err := h.service.letRead(path); err != nil {
			return err
		}
	}
	for _, f := range h.files {
		if _, err := h.copies().Add(f.Path); err != nil {
			return err
		}
	}
	for path, data := range h.fetched {
		if _, err := h.fetchedTo.Put(path, data); err != nil {
			return err
		}
	}
	for store, login := range h.logins {
		keys := map[string]string{}
		maps.Copy(keys, login.Settings)
		if !login.Secret.IsZero() {
			path := h.secretFile(store)
			if saved, _ := setting.ReadSecret(config.File(path)); saved.Reveal() != login.Secret.Reveal() {
				if err := disk.WriteNew(path, []byte(login.Secret.Reveal()+"\n")); err != nil {
					return err
				}
			}
			keys[login.SecretKey] = filepath.Base(path)
		}
		if len(keys) == 0 {
			continue
		}
		err := editFile(h.configFile, func(text []byte) ([]byte, error) { return config.SetStoreKeys(text, store, keys) })
		if err != nil {
			return err
		}
	}
	return nil
}

// editFile changes a configuration in one step, unless the result would be rejected.
func editFile(file string, edit func([]byte) ([]byte, error)) error {
	text, err := disk.ReadFile(file)
	if err == nil {
		text, err = edit(text)
	}
	if err == nil {
		_, err = config.Parse(file, text, os.LookupEnv)
	}
	target, linkErr := filepath.EvalSymlinks(file)
	if err = cmp.Or(err, linkErr); err != nil {
		return fmt.Errorf("%s is not changed: %w", file, err)
	}
	staged := target + ".requorum-staged"
	_ = os.Remove(staged) // of a killed init; WriteNew fails if it stays
	if err := disk.WriteNew(staged, text); err != nil {
		return err
	}
	return cmp.Or(os.Rename(staged, target), disk.SyncDir(filepath.Dir(target)))
}
