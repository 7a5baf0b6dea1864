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

// share gives the service, or cron if service is nil, what it lacks for a cluster. If that includes secrets, it
// first calls confirm with a line for each. After an error of confirm, nothing is changed. stored reads the
// files of the cluster.
func share(ctx context.Context, cfg *config.Config, cl *config.Cluster, service *Service,
	stored files.Collector, confirm func(secrets []string) error) (shared, error) {
	if service != nil {
		if err := service.findObstacle(ctx, cfg, cl); err != nil {
			return shared{}, fmt.Errorf("the service is not started, because %w", err)
		}
	}
	sh, err := planSharing(ctx, cfg, cl, service)
	if err != nil {
		return shared{}, err
	}
	if service != nil && cl.HasRemoteFiles() {
		sh.fetched, sh.fetchedTo = fetchFiles(ctx, stored), stored.Copies
	}
	if secrets := sh.secrets(); len(secrets) > 0 {
		if err := confirm(secrets); err != nil {
			return shared{}, err
		}
	}
	if err := sh.apply(); err != nil {
		return shared{}, err
	}
	return shared{isAny: !sh.isEmpty(), variables: sh.variables.names()}, nil
}

// NameSecrets returns each secret that [share] may give to the service, also the files that do not exist yet. It
// changes nothing.
func (s *Service) NameSecrets(ctx context.Context, cfg *config.Config, cl *config.Cluster) (names []string, _ error) {
	sh, err := planSharing(ctx, cfg, cl, s)
	if err != nil {
		return nil, err
	}

	for _, store := range slices.Sorted(maps.Keys(sh.logins)) {
		if !sh.logins[store].Secret.IsZero() {
			names = append(names, "the secret of store "+store)
		}
	}
	for _, name := range sh.variables.names() {
		if sh.variables[name].isSecret {
			names = append(names, "the variable "+name)
		}
	}

	paths := slices.Concat(sh.lockedOut, setting.Texts(cl.Files))
	for _, f := range sh.files {
		paths = append(paths, f.Path)
	}
	return append(names, slices.Compact(slices.Sorted(slices.Values(paths)))...), nil
}

// shared describes what the service or cron has lacked.
type shared struct {
	isAny     bool
	variables []string // the names of those that are in [config.EnvironmentFile] now
}

// A sharing is what a service or cron lacks to work with a configuration that works in the shell of the operator. It
// never includes access to SSH, Docker or the API of Kubernetes.
type sharing struct {
	configFile string
	logins     map[string]setting.Login // by store
	variables  variables
	files      []config.NamedFile // to copy for the service
	service    *Service           // nil for cron
	lockedOut  []string           // see [Service.findLockedOut]

	fetched   map[string][]byte // the files of other machines, on which the service cannot log in
	fetchedTo disk.Copies
}

// planSharing finds out what must be shared for a cluster, and changes nothing. service is nil for cron, which
// runs as the same user.
func planSharing(ctx context.Context, cfg *config.Config, cl *config.Cluster, service *Service) (sharing, error) {
	sh := sharing{configFile: cfg.File, service: service, logins: map[string]setting.Login{}}
	authorities, err := sh.planLogins(ctx, cfg, cl)
	if err != nil {
		return sh, err
	}
	files := append(cfg.ConnectionFiles(cl), authorities...)
	if service == nil {
		return sh, nil
	}
	if !cl.HasRemoteFiles() && len(cl.Recipients) > 0 {
		for _, path := range cl.Files {
			if _, err := os.Stat(string(path)); err == nil { // else each backup warns of it
				files = append(files, config.NamedFile{Key: "clusters." + cl.Name + ".files", Path: string(path)})
			}
		}
	}
	sh.lockedOut = service.findLockedOut(ctx, cfg)
	sh.files = chooseCopies(files, func(path string) bool {
		return !slices.Contains(sh.lockedOut, path) && !service.canRead(ctx, path)
	})
	sh.files = slices.DeleteFunc(sh.files, func(f config.NamedFile) bool { return sh.copies().Has(f.Path) })
	return sh, nil
}

// planLogins finds what the stores and the configuration take from this shell. It returns the files of authorities that
// the configuration will name.
func (sh *sharing) planLogins(ctx context.Context, cfg *config.Config, cl *config.Cluster) ([]config.NamedFile, error) {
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

		case isFromInit(cfg.File):
			sh.logins[name] = login
			if ca := login.Settings["ca"]; ca != "" {
				authorities = append(authorities, config.NamedFile{Key: "stores." + name + ".ca", Path: ca})
			}

		// Another program may keep this configuration, and would undo a change at each run.
		case !hasProfile:
			maps.Copy(needed, asVariables)

		case sh.service != nil && !login.Secret.IsZero():
			return nil, fmt.Errorf("the service cannot read %s: in %s, give store %s access_key and secret_key_file "+
				"instead of profile", login.Source, cfg.File, name)
		}
	}

	sh.variables = needed.missingIn(saved)
	if len(sh.variables) == 0 {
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

func (sh sharing) copies() disk.Copies { return disk.CopiesIn(filepath.Dir(sh.configFile)) }

func (sh sharing) secretFile(store string) string {
	return filepath.Join(filepath.Dir(sh.configFile), "requorum-"+store+".secret")
}

// secrets describes each secret that apply would hand over, in one line.
func (sh sharing) secrets() (lines []string) {
	for _, store := range slices.Sorted(maps.Keys(sh.logins)) {
		if login := sh.logins[store]; !login.Secret.IsZero() {
			lines = append(lines, fmt.Sprintf("the secret of store %s, from %s: to be saved as %s", store,
				message.SafeLine(login.Source), sh.secretFile(store)))
		}
	}
	for _, name := range sh.variables.names() {
		if sh.variables[name].isSecret {
			lines = append(lines, fmt.Sprintf("the secret in the variable %s: to be saved in %s", name,
				config.EnvironmentFile(sh.configFile)))
		}
	}
	for _, f := range sh.files {
		lines = append(lines, fmt.Sprintf("%s (%s): to be copied to %s, also after each renewal", message.SafeLine(f.Path),
			f.Key, sh.copies()))
	}
	for _, path := range sh.lockedOut {
		lines = append(lines, message.SafeLine(path)+": it gets the group "+serviceUser)
	}
	for _, path := range slices.Sorted(maps.Keys(sh.fetched)) {
		if !sh.fetchedTo.Has(path) {
			lines = append(lines, fmt.Sprintf("%s of another machine: to be copied to %s, also by the daily check",
				message.SafeLine(path), sh.fetchedTo))
		}
	}
	return lines
}

// isEmpty reports whether the receiver has everything. Copies of files of other machines are renewed anyway.
func (sh sharing) isEmpty() bool {
	for _, login := range sh.logins {
		if len(login.Settings) > 0 {
			return false
		}
	}
	return len(sh.variables) == 0 && len(sh.secrets()) == 0
}

// apply saves the secrets, names them in the configuration, and copies the files. It can be repeated.
func (sh sharing) apply() error {
	if err := sh.variables.save(config.EnvironmentFile(sh.configFile)); err != nil {
		return err
	}
	for _, path := range sh.lockedOut {
		if err := sh.service.letRead(path); err != nil {
			return err
		}
	}
	for _, f := range sh.files {
		if _, err := sh.copies().Add(f.Path); err != nil {
			return err
		}
	}
	for path, data := range sh.fetched {
		if _, err := sh.fetchedTo.Put(path, data); err != nil {
			return err
		}
	}
	for store, login := range sh.logins {
		keys := map[string]string{}
		maps.Copy(keys, login.Settings)
		if !login.Secret.IsZero() {
			path := sh.secretFile(store)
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
		err := editFile(sh.configFile, func(text []byte) ([]byte, error) { return config.SetStoreKeys(text, store, keys) })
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
