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

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/files"
)

// HandOver gives the service, or cron if service is nil, what it lacks for a cluster. If that includes secrets, it
// first calls confirm with a line for each. After an error of confirm, nothing is changed. stored reads the
// files of the cluster.
func HandOver(ctx context.Context, cfg *config.Config, cl *config.Cluster, service *Service,
	stored files.Collector,
	confirm func(receiver string, secrets []string) error) (Handed, error) {
	receiver := "cron"
	if service != nil {
		receiver = "the service (user " + serviceUser + ")"
		if err := service.findObstacle(ctx, cfg, cl); err != nil {
			return Handed{}, fmt.Errorf("the service is not started, because %w", err)
		}
	}
	h, err := planHandover(ctx, cfg, cl, service)
	if err != nil {
		return Handed{}, err
	}
	if service != nil && cl.HasRemoteFiles() {
		h.fetched, h.fetchedTo = fetchFiles(ctx, stored), stored.Copies
	}
	if secrets := h.secrets(); len(secrets) > 0 {
		if err := confirm(receiver, secrets); err != nil {
			return Handed{}, err
		}
	}
	if err := h.apply(); err != nil {
		return Handed{}, err
	}
	return Handed{IsAny: !h.isEmpty(), Variables: h.variables.names()}, nil
}

// NameSecrets returns each secret that [HandOver] may give to the service, also the files that do not exist yet. It
// changes nothing.
func (s *Service) NameSecrets(ctx context.Context, cfg *config.Config, cl *config.Cluster) (names []string, _ error) {
	h, err := planHandover(ctx, cfg, cl, s)
	if err != nil {
		return nil, err
	}

	for _, store := range slices.Sorted(maps.Keys(h.logins)) {
		if !h.logins[store].Secret.IsZero() {
			names = append(names, "the secret of store "+store)
		}
	}
	for _, name := range h.variables.names() {
		if h.variables[name].isSecret {
			names = append(names, "the variable "+name)
		}
	}

	paths := slices.Concat(h.lockedOut, setting.Texts(cl.Files))
	for _, f := range h.files {
		paths = append(paths, f.Path)
	}
	return append(names, slices.Compact(slices.Sorted(slices.Values(paths)))...), nil
}

// Handed is what the service or cron has lacked.
type Handed struct {
	IsAny     bool
	Variables []string // the names of those that are in [config.EnvironmentFile] now
}

// A handover is what a service or cron lacks to work with a configuration that works in the shell of a person. It never
// includes access to SSH, Docker or the API of Kubernetes.
type handover struct {
	configFile string
	logins     map[string]setting.Login // by store
	variables  variables
	files      []config.NamedFile // to copy for the service
	service    *Service           // nil for cron
	lockedOut  []string           // see [Service.findLockedOut]

	fetched   map[string][]byte // the files of other machines, on which the service cannot log in
	fetchedTo disk.Copies
}

// planHandover finds out what must be handed over for a cluster, and changes nothing. service is nil for cron, which
// runs as the same user.
func planHandover(ctx context.Context, cfg *config.Config, cl *config.Cluster, service *Service) (handover, error) {
	h := handover{configFile: cfg.File, service: service, logins: map[string]setting.Login{}}
	authorities, err := h.planLogins(ctx, cfg, cl)
	if err != nil {
		return h, err
	}
	files := append(cfg.ConnectionFiles(cl), authorities...)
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

// planLogins finds what the stores and the configuration take from this shell. It returns the files of authorities that
// the configuration will name.
func (h *handover) planLogins(ctx context.Context, cfg *config.Config, cl *config.Cluster) ([]config.NamedFile, error) {
	saved, err := config.ReadEnvironment(cfg.File)
	if err != nil {
		return nil, err
	}
	needed := namedVariables(cfg.File)
	maps.Copy(needed, networkVariables())

	var authorities []config.NamedFile
	for _, name := range cl.Stores {
		login, err := findLastingLogin(ctx, cfg.Stores[name])
		if err != nil {
			return nil, err
		}

		asVariables := loginVariables(login)
		hasProfile := cfg.Stores[name].S3 != nil && cfg.Stores[name].S3.Profile != "" // then no variable counts
		switch {
		case !hasProfile && len(asVariables.missingIn(saved)) == 0:

		case IsFromInit(cfg.File):
			h.logins[name] = login
			if ca := login.Settings["ca"]; ca != "" {
				authorities = append(authorities, config.NamedFile{Key: "stores." + name + ".ca", Path: ca})
			}

		// Another program may keep this configuration, and would undo a change at each run.
		case !hasProfile:
			maps.Copy(needed, asVariables)

		case h.service != nil && !login.Secret.IsZero():
			return nil, fmt.Errorf("the service cannot read %s: in %s, give store %s access_key and secret_key_file "+
				"instead of profile", login.Source, cfg.File, name)
		}
	}

	h.variables = needed.missingIn(saved)
	if len(h.variables) == 0 {
		return authorities, nil
	}
	return authorities, config.RefuseChangeableEnvironment(cfg.File)
}

// findLastingLogin returns what a store takes from this shell, or an error if that expires.
func findLastingLogin(ctx context.Context, store *config.Store) (setting.Login, error) {
	login, err := store.FindLogin(ctx)
	if err != nil {
		return login, fmt.Errorf("store %s: %w", store.Name, err)
	}
	if login.Temporary {
		return login, fmt.Errorf("the credentials of store %s, from %s, are temporary: use an access key that does not "+
			"expire, or the role of this machine", store.Name, login.Source)
	}

	if ca := absolute(login.Settings["ca"]); ca != "" {
		login.Settings["ca"] = ca
	}
	return login, nil
}

// fetchFiles returns the files that can be read. Each backup warns of the others.
func fetchFiles(ctx context.Context, stored files.Collector) map[string][]byte {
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

func (h handover) copies() disk.Copies { return disk.CopiesIn(filepath.Dir(h.configFile)) }

func (h handover) secretFile(store string) string {
	return filepath.Join(filepath.Dir(h.configFile), "requorum-"+store+".secret")
}

// secrets describes each secret that apply would hand over, in one line.
func (h handover) secrets() (lines []string) {
	for _, store := range slices.Sorted(maps.Keys(h.logins)) {
		if login := h.logins[store]; !login.Secret.IsZero() {
			lines = append(lines, fmt.Sprintf("the secret of store %s, from %s: to be saved as %s", store,
				message.SafeLine(login.Source), h.secretFile(store)))
		}
	}
	for _, name := range h.variables.names() {
		if h.variables[name].isSecret {
			lines = append(lines, fmt.Sprintf("the secret in the variable %s: to be saved in %s", name,
				config.EnvironmentFile(h.configFile)))
		}
	}
	for _, f := range h.files {
		lines = append(lines, fmt.Sprintf("%s (%s): to be copied to %s, also after each renewal", message.SafeLine(f.Path),
			f.Key, h.copies()))
	}
	for _, path := range h.lockedOut {
		lines = append(lines, message.SafeLine(path)+": it gets the group "+serviceUser)
	}
	for _, path := range slices.Sorted(maps.Keys(h.fetched)) {
		if !h.fetchedTo.Has(path) {
			lines = append(lines, fmt.Sprintf("%s of another machine: to be copied to %s, also by the daily check",
				message.SafeLine(path), h.fetchedTo))
		}
	}
	return lines
}

// isEmpty reports whether the receiver has everything. Copies of files of other machines are renewed anyway.
func (h handover) isEmpty() bool {
	for _, login := range h.logins {
		if len(login.Settings) > 0 {
			return false
		}
	}
	return len(h.variables) == 0 && len(h.secrets()) == 0
}

// apply saves the secrets, names them in the configuration, and copies the files. It can be repeated.
func (h handover) apply() error {
	if err := h.variables.save(config.EnvironmentFile(h.configFile)); err != nil {
		return err
	}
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
	if err != nil {
		return fmt.Errorf("%s is not changed: %w", file, err)
	}
	return ReplaceFile(file, text)
}

// ReplaceFile atomically writes a file that only its owner and the service can read. A link at path stays.
func ReplaceFile(path string, text []byte) error {
	target, _ := filepath.EvalSymlinks(path) // "" for a new file
	return disk.Replace(cmp.Or(target, path), text, disk.ShareWithGroup)
}
