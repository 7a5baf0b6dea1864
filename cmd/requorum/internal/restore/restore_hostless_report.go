package restore

import (
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/datadir"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/summary"
)

// written is the JSON contract of restore --data-dir.
type written struct {
	datadir.Result
	// Commands write the data dirs, by member. They are missing if the call has written a data dir.
	Commands map[string]string `json:"commands,omitempty"`
	// LastCommand follows the start of etcd. Only the first call knows it.
	LastCommand string `json:"last_command,omitempty"`
}

func (c hostlessCall) say(format string, args ...any) {
	fmt.Fprintf(c.env.Prose(c.terminal.text()), format+"\n", args...)
}

// sayCommand prints a complete command on one line.
func (c hostlessCall) sayCommand(line string) { fmt.Fprintf(c.terminal.text(), "     %s\n", line) }

// showBegun prints the result of the first call, and the commands that follow.
func (c hostlessCall) showBegun(target *cluster.Cluster, result datadir.Result) error {
	c.env.Reporter.Close()
	out := written{Result: result, LastCommand: c.env.Spell(c.lastCommand(target, result.Decision))}
	if result.DataDir == "" {
		out.Commands = map[string]string{}
		for _, m := range result.Plan.Members {
			out.Commands[m.Name] = c.hostCommand(result, m)
		}
	}

	switch {
	case c.env.JSON():
		return c.env.PrintJSON(out)
	case result.DataDir == "":
		c.showSteps(out)
	case result.Plan.Elsewhere != "":
		c.say("\n%s\nStart etcd on it, with ports that are free:", describeDataDir(result))
		c.sayCommand(c.startOfCopy(result))
	default:
		c.say("\n%s", describeDataDir(result))
		c.say("Next, start etcd with that data dir and your usual flags.")
		c.say("Then finish the restore with this command, which verifies and records it:")
		c.sayCommand(out.LastCommand)
	}
	return nil
}

// startOfCopy returns a command that starts a copy with one member beside its original.
func (c hostlessCall) startOfCopy(result datadir.Result) string {
	const clientURL = "http://127.0.0.1:12379"
	words := []string{"etcd", "--name", result.Member, "--data-dir", result.DataDir}
	if c.walDir != "" {
		words = append(words, "--wal-dir", c.walDir)
	}
	return message.QuoteCommand(append(words, "--listen-peer-urls", "http://127.0.0.1:12380",
		"--listen-client-urls", clientURL, "--advertise-client-urls", clientURL)...)
}

// showSteps prints what a person does with the file of a decision.
func (c hostlessCall) showSteps(out written) {
	c.say("\nNo data dir is written yet. All members must get theirs from this one file, which has all keys in plain " +
		"text:")
	c.sayCommand(message.QuoteCommand(out.Decision))

	c.say("1. Copy the file to each host, and run the command of its member there:")
	for _, m := range out.Plan.Members {
		c.sayCommand(out.Commands[m.Name])
	}
	c.say("2. Only when all have their data dir, start etcd on all of them.")

	if datadir.HoldsClients(out.Plan) {
		c.say("3. Here, prove the cluster and release Patroni, which promotes no node until then:")
	} else {
		c.say("3. Here, prove the cluster:")
	}
	c.sayCommand(out.LastCommand)
}

// lastCommand returns the command that proves the cluster of a decision.
func (c hostlessCall) lastCommand(target *cluster.Cluster, decision string) message.Command {
	// A person starts etcd in between, often in another directory, so the command has absolute paths.
	if absolute, err := filepath.Abs(decision); err == nil {
		decision = absolute
	}

	command := message.Run("restore", target.Settings.Name).Command.With(message.Flag{Name: "--finish", Value: decision})
	if deadline := c.env.Flags.Lookup("agent-deadline"); deadline.Changed {
		command = command.With(message.Flag{Name: "--agent-deadline", Value: deadline.Value.String()})
	}

	// Only a configuration can sign the record.
	signer := target.SignerHere()
	switch mayMeanOtherMachines := len(target.Settings.Endpoints) > 0; {
	case !target.IsByFlags():
		command.Program = target.Command()
	case signer != nil && !mayMeanOtherMachines:
		command.Program, command.Inherits = signer.Command(), message.NoFlags
	}
	return command.With(message.Each("--accept-unverified", c.request.AcceptUnverified...)...)
}

// hostCommand returns the command that writes the data dir of a member.
func (c hostlessCall) hostCommand(result datadir.Result, m hostapi.Member) string {
	members := result.Plan.Members
	words := []string{"requorum", "restore", "--decision", result.Decision, "--name", m.Name,
		"--data-dir", dirOfMember(c.dataDir, m, members)}
	if c.walDir != "" {
		words = append(words, "--wal-dir", dirOfMember(c.walDir, m, members))
	}
	return message.QuoteCommand(words...)
}

// dirOfMember returns the directory that a member probably has, if another one has dir. A directory that is named after
// a member, such as m1.etcd, changes its name. Members on one host get a directory each.
func dirOfMember(dir string, m hostapi.Member, all []hostapi.Member) string {
	parts := strings.Split(dir, string(filepath.Separator))
	for i, part := range slices.Backward(parts) {
		name := strings.TrimSuffix(part, ".etcd")
		if slices.ContainsFunc(all, func(other hostapi.Member) bool { return other.Name == name }) {
			parts[i] = m.Name + strings.TrimPrefix(part, name)
			return strings.Join(parts, string(filepath.Separator))
		}
	}

	sharesHost := func(other hostapi.Member) bool { return other.Name != m.Name && hostOf(other) == hostOf(m) }
	if slices.ContainsFunc(all, sharesHost) {
		return filepath.Join(dir, m.Name)
	}
	return dir
}

// hostOf returns the host in the first peer URL of a member.
func hostOf(m hostapi.Member) string {
	first, _, _ := strings.Cut(m.PeerURL, ",")
	u, err := url.Parse(first)
	if err != nil {
		return first
	}
	return u.Hostname()
}

func describeDataDir(r datadir.Result) string {
	text := fmt.Sprintf("Restored %s for member %q into the directory %s, owned by %s.",
		summary.FormatKeys(r.Plan.Prepared.Keys), r.Member, r.DataDir, r.Owner)
	if r.Owner == "root" { // nothing has shown the user of etcd
		text += "\nIf etcd runs as another user, change the owner with chown -R."
	}
	return text
}

// showInstalled prints the result of the call on a host.
func (c hostlessCall) showInstalled(result datadir.Result) error {
	if c.env.JSON() {
		return c.env.PrintJSON(written{Result: result})
	}

	c.say("%s", describeDataDir(result))
	c.say("Start etcd when all members have their data dir. Then run the last command that the first call has printed.")
	return nil
}

// showFinished prints the report of the last call, and what is left to do. It returns err.
func (c hostlessCall) showFinished(target *cluster.Cluster, file *datadir.DecisionFile,
	report restore.Report, r cluster.Recording, err error) error {
	c.env.Reporter.Close()
	if report.Run == "" {
		return err
	}
	if !c.env.JSON() {
		c.terminal.showReport(file.Plan.Cluster, report)
	}
	if report.OK {
		c.showCopies(file)
	}

	switch hasEnded := report.Error == ""; {
	case !hasEnded:
	case report.Unrecorded != "":
		c.showUnrecorded(target, report.Unrecorded, r)
	case r.Repository != nil && !r.MayBackUp:
		c.say("The restore is recorded. Unless the service runs, take a backup now, in your usual way.")
	}

	if c.env.JSON() {
		return c.env.PrintResult(report, err)
	}
	return err
}

// showCopies names the hosts to which the file of a decision was copied. A single member in one call has no such file.
func (c hostlessCall) showCopies(file *datadir.DecisionFile) {
	if len(file.Plan.Members) == 1 && !datadir.HoldsClients(file.Plan) {
		return
	}
	var hosts []string
	for _, m := range file.Plan.Members {
		hosts = append(hosts, fmt.Sprintf("%s (%s)", m.Name, hostOf(m)))
	}
	c.say("Delete the copies of %s, which have all keys in plain text, on the hosts of %s.", file.Name(),
		message.SafeLine(strings.Join(hosts, ", ")))
}

// showUnrecorded prints the command that records the restore on the machine that takes the backups.
func (c hostlessCall) showUnrecorded(target *cluster.Cluster, why string, r cluster.Recording) {
	finishWith := func(decision string) message.Command {
		return message.Run("restore", target.Settings.Name).Command.
			With(message.Flag{Name: "--finish", Value: decision}).
			With(message.Each("--without", c.request.Without...)...)
	}
	c.say("The restore is not recorded, so the next backup raises an alarm: %s.", message.SafeLine(why))

	if signer := target.SignerHere(); r.IsConfigured && signer != nil {
		c.say("To record it with the configuration of this machine, run:")
		if hasOtherEndpoints(target.Settings, signer.Settings) {
			endpoints := message.Each("--endpoints", strings.Join(setting.Texts(target.Settings.Endpoints), ","))
			c.sayCommand(message.Run("config update", target.Settings.Name).With(endpoints...).String())
		}
		c.sayCommand(finishWith(c.decision).String())
		return
	}

	command := finishWith(filepath.Base(c.decision))
	if !r.IsConfigured {
		command = c.env.WithSource(command)
	}
	c.say("Copy %s to the machine that takes the backups, and run there, as the user who takes them:", c.decision)
	c.sayCommand(command.String())

	// config recover overwrites no configuration.
	hasConfiguration := c.env.ReadableConfig().Clusters[target.Settings.Name] != nil
	if r.IsConfigured && target.IsByFlags() && !hasConfiguration {
		c.say("If that machine is lost, this one can take its place:")
		c.sayCommand(c.env.WithSource(message.Run("config recover", target.Settings.Name).Command).String())
		c.sayCommand(finishWith(c.decision).String())
	}
}

// hasOtherEndpoints reports whether flags name endpoints, and the configuration has none of them.
func hasOtherEndpoints(byFlags, configured *config.Cluster) bool {
	isConfigured := func(endpoint config.URL) bool { return slices.Contains(configured.Endpoints, endpoint) }
	return len(byFlags.Endpoints) > 0 && !slices.ContainsFunc(byFlags.Endpoints, isConfigured)
}
