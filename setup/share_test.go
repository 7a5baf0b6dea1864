package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
)

// What a store takes from the shell is saved, unless it expires. Other lines of the configuration stay.
func TestHandover(t *testing.T) {
	const head = message.InitMark +
		"\nclusters:\n  dcs:  # ours\n    endpoints: [http://127.0.0.1:2379]\n    stores: [main]\nstores:\n"
	const tail = "# the end\nspool_dir:   /var/spool/requorum\n"
	const profiles = "[profile long]\naws_access_key_id=id\naws_secret_access_key=hush\nregion=eu-west-3\n" +
		"[profile short]\naws_access_key_id=id\naws_secret_access_key=hush\naws_session_token=token\n" +
		"[profile console]\nlogin_session=arn:aws:iam::1:user/u\n" +
		"[profile role]\nrole_arn=arn:aws:iam::1:role/r\nsource_profile=long\n"
	const keys, bucket = "AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=hush", "{s3: {bucket: b}}"
	for name, c := range map[string]struct{ store, shell, want, refusal string }{
		"variables": {store: bucket, shell: keys + " AWS_REGION=eu-west-3",
			want: "{bucket: b, access_key: id, region: eu-west-3, secret_key_file: requorum-main.secret}"},
		"profile": {store: "\n    s3:\n      profile: long\n      bucket: b", want: "access_key: id"},
		"azure": {store: "{azure: {container: c, account: a}}", shell: "AZURE_STORAGE_KEY=hush",
			want: "account_key_file"},
		"machine role": {store: bucket, shell: "AWS_REGION=eu-west-3", want: "{bucket: b, region: eu-west-3}"},
		"session":      {store: bucket, shell: keys + " AWS_SESSION_TOKEN=token", refusal: "temporary"},
		"saved token":  {store: bucket, shell: "AWS_PROFILE=short", refusal: "temporary"},
		"aws login":    {store: bucket, shell: "AWS_PROFILE=console", refusal: "temporary"},
		"assumed role": {store: bucket, shell: "AWS_PROFILE=role", refusal: "temporary"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			file, aws := filepath.Join(dir, "requorum.yaml"), filepath.Join(dir, "aws")
			for _, variable := range os.Environ() {
				if variable, _, _ = strings.Cut(variable, "="); strings.HasPrefix(variable, "AWS_") {
					t.Setenv(variable, "")
				}
			}
			t.Setenv("AWS_CONFIG_FILE", aws)
			t.Setenv("AWS_SHARED_CREDENTIALS_FILE", aws+"-missing")
			for variable := range strings.FieldsSeq(c.shell) {
				variable, value, _ := strings.Cut(variable, "=")
				t.Setenv(variable, value)
			}
			for path, text := range map[string]string{aws: profiles, file: head + "  main: " + c.store + "\n" + tail} {
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			plan := func() (sharing, error) {
				cfg, err := config.Load(file, os.LookupEnv)
				if err != nil {
					t.Fatal(err)
				}
				return planSharing(t.Context(), cfg, cfg.Clusters["dcs"], nil)
			}
			h, err := plan()
			if c.refusal != "" {
				if err == nil || !strings.Contains(err.Error(), c.refusal) {
					t.Errorf("want a refusal with %q, got %v", c.refusal, err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if err := h.apply(); err != nil {
				t.Fatal(err)
			}
			data, _ := os.ReadFile(file)
			text := string(data)
			if !strings.HasPrefix(text, head) || !strings.HasSuffix(text, tail) || !strings.Contains(text, c.want) ||
				strings.Contains(text, "hush") || strings.Count(text, "# the end") != 1 {
				t.Errorf("want %q and the other lines as they were:\n%s", c.want, text)
			}
			if secret, _ := os.ReadFile(h.secretFile("main")); (string(secret) == "hush\n") != (len(h.secrets()) == 1) {
				t.Errorf("it names %q, and has saved %q", h.secrets(), secret)
			}
			if again, err := plan(); err != nil || len(again.secrets()) > 0 {
				t.Errorf("a second init asks for %q, %v", again.secrets(), err)
			}
		})
	}
}
