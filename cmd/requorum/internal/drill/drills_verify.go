package drill

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
)

func newDrillsVerifyCommand(env *wiring.Env) *cobra.Command {
	var key, file string
	cmd := &cobra.Command{
		Use:   "verify [CLUSTER [DRILL]]",
		Short: "Check the signatures of reports",
		Long: `Checks every copy of the reports in every store: the key must have signed the JSON, and the page must belong to
it. The public key is that of drill_signing_key_file, or of --public-key. With --file the command checks the files of
one report and needs no configuration, store or network.

Exit code 13 if a signature or a page is wrong or missing, 3 if all signatures are right and some reports were never
signed.`,
		Args: cli.MaxArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return verifyDrills(cmd.Context(), env, args, key, file)
		},
	}
	cmd.Flags().StringVar(&key, "public-key", "", "`KEY`: ed25519:… or a file with it, in one line or PEM")
	cmd.Flags().StringVar(&file, "file", "", "`FILE`.json of a report; FILE.sig and FILE.html are in the "+
		"same directory")
	return cmd
}

// verifyDrills checks the signatures of the reports in the stores, or of the one in file.
func verifyDrills(ctx context.Context, env *wiring.Env, args []string, keyText, file string) error {
	var key drills.PublicKey
	if keyText != "" {
		text := []byte(keyText)
		if !strings.HasPrefix(keyText, "ed25519:") {
			var err error
			if text, err = disk.ReadFile(keyText); err != nil {
				return message.Usage("--public-key: %v", err)
			}
		}
		var err error
		if key, err = drills.ParsePublicKey(text); err != nil {
			return message.Usage("--public-key: %v", err)
		}
	}
	found := []drills.Signature{}
	if file != "" {
		if len(args) > 0 || key == nil {
			return message.Usage("--file needs --public-key and nothing else")
		}
		stem := strings.TrimSuffix(file, ".json")
		found = append(found, drills.VerifyFiles(file, key,
			func(kind string) ([]byte, error) { return disk.ReadFile(stem + "." + kind) }))
		return showSignatures(env.App, found)
	}
	clusters, err := env.Clusters(&wiring.SourceFlags{}, args[:min(len(args), 1)])
	if err != nil {
		return err
	}
	var storeErr error
	for _, c := range clusters {
		own := key
		if own == nil {
			if c.Settings.DrillSigning == "" {
				return message.Usage("cluster %s has no drill_signing_key_file: give --public-key", c.Settings.Name)
			}
			signer, err := drills.ReadSigner(string(c.Settings.DrillSigning))
			if err != nil {
				return err
			}
			own = signer.Public()
		}
		all, err := storedDrills(ctx, c)
		storeErr = errors.Join(storeErr, err)
		if len(args) == 2 {
			one, err := pickDrill(env.App, all, args[1])
			if err != nil {
				return errors.Join(err, storeErr)
			}
			all = []storedDrill{one}
		}
		for _, d := range all {
			for _, store := range d.Stores {
				found = append(found, drills.Verify(ctx, d.repo, d.StoredDrill, store, own))
			}
		}
	}
	return errors.Join(showSignatures(env.App, found), storeErr)
}

// showSignatures prints the verdict about each signature, and returns the exit code as an error.
func showSignatures(a *cli.App, found []drills.Signature) error {
	code := exitcode.OK
	var rows [][]string
	for _, s := range found {
		verdict := "ok"
		switch {
		case !s.Intact:
			verdict, code = "NOT OK", exitcode.Verify
		case !s.OK:
			verdict = "unsigned"
			code = max(code, exitcode.Partly)
		}
		rows = append(rows, []string{s.Drill, s.Store, verdict, s.Detail})
	}
	if a.JSON() {
		if err := a.PrintJSON(found); err != nil {
			return err
		}
	} else if err := a.Table([]string{"DRILL", "WHERE", "RESULT", "DETAIL"}, rows); err != nil {
		return err
	}
	if code != exitcode.OK {
		return cli.CodeError{Code: code}
	}
	return nil
}
