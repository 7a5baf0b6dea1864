package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// defaultQuota is etcd's own where it has no flag.
const defaultQuota = 2 << 30

// checkHosts checks every host on which a member is to be built.
func (fl *fleet) checkHosts(o *observation) (checks []message.Finding) {
	owners := map[string]string{} // by DirID
	for _, m := range fl.targets() {
		s, ok := o.states[m.Name]
		if !ok {
			c := message.Finding{Name: hostCheck, Subject: m.Name, Severity: message.Critical, What: fmt.Sprint(o.errs[m.Name]),
				Advice: "repair that"}
			if len(o.states) > 0 { // else nothing would be rebuilt
				c.Advice += ", or leave the member out with " + message.QuoteCommand("--without", m.Name)
			}
			checks = append(checks, c)
			continue
		}
		checks = append(checks, message.Finding{Name: hostCheck, Subject: m.Name, Severity: message.OK, What: describeUse(s)})
		if other := owners[s.DirID]; other != "" && s.DirID != "" {
			checks = append(checks, message.Finding{Name: hostapi.DataDirCheck, Subject: m.Name, Severity: message.Critical,
				What: fmt.Sprintf("%s on %s is also the data dir of %s: correct host or data_dir; a member without host "+
					"is on the machine where requorum runs", s.DataDir, s.Host, other)})
		}
		owners[s.DirID] = m.Name
		if d := kube.DistributionOf(m.DataDir); d != "" {
			checks = append(checks, message.Finding{Name: hostapi.DataDirCheck, Subject: m.Name, Severity: message.Critical,
				What: fmt.Sprintf(
					"%s manages %s, and must restore it itself: replace members by endpoints and `distribution: %[1]s`; then "+
						"restore names its steps", d, m.DataDir)})
		}
		checks = append(checks, checkPorts(m.Member, s)...)
		for _, p := range s.Problems {
			status := message.Critical
			if p.Warn {
				status = message.Warning
			}
			checks = append(checks, message.Finding{Name: p.Check, Subject: m.Name, Severity: status, What: p.Detail})
		}
		checks = append(checks, checkFlags(m.Member, s)...)
	}
	return checks
}

// checkHooks finds left-out members that become a quorum of their own if hooks remove the others when they stop.
func (fl *fleet) checkHooks(o *observation) (checks []message.Finding) {
	if !slices.ContainsFunc(fl.targets(), func(m hostapi.Placed) bool {
		return slices.ContainsFunc(o.states[m.Name].Problems, func(p hostapi.Problem) bool {
			return p.Check == kube.HookCheck
		})
	}) {
		return nil
	}
	for _, m := range fl.votersNamed(o, fl.without) {
		if m.Quorum != decide.QuorumNo && len(o.healthy) > 0 {
			checks = append(checks, message.Finding{Name: kube.HookCheck, Subject: m.Name, Severity: message.Critical,
				What: "it would serve alone when the others have left the cluster: restore it, too, or, if it is surely " +
					"powered off, add " + message.QuoteCommand("--fenced", m.Name)})
		}
	}
	return checks
}

// checkSizes checks that every host has room for a database of size bytes, and that its etcd can open the database and
// write to it.
func (fl *fleet) checkSizes(o *observation, size int64) (checks []message.Finding) {
	for _, m := range fl.targets() {
		if s, ok := o.states[m.Name]; ok {
			checks = append(checks, fl.checkSpace(o, m, size)...)
			checks = append(checks, checkArchitecture(m.Name, s, size)...)
			checks = append(checks, checkQuota(m.Name, s, size))
		}
	}
	return checks
}

// checkUnconfigured warns of members of the old cluster that the new one will not have, unless they are fenced.
func (fl *fleet) checkUnconfigured(ctx context.Context, o *observation) (checks []message.Finding) {
	if o.last == nil {
		return nil
	}
	for _, m := range o.last.members {
		hasMoved := fl.findOldAddress(ctx, m.Name, o.states[m.Name]) == strings.Join(m.PeerURLs, ",") // with its disk
		if fl.configuredAs(ctx, m) == nil && !hasMoved && !slices.Contains(fl.answers.Fenced, m.Name) {
			checks = append(checks, message.Finding{Name: hostapi.ServiceCheck, Subject: m.Name, Severity: message.Warning,
				What: o.last.from +
					" lists this member at an address that is not configured: its disk is not read, and it is not rebuilt there"})
		}
	}
	return checks
}

func describeUse(s hostapi.State) string {
	switch {
	case s.Stopped() && s.Exists:
		return "stopped, its data dir is there"
	case s.Stopped():
		return "stopped, its data dir holds no member"
	case len(s.Running) > 0:
		return fmt.Sprintf("running (process %d), it will be stopped", s.Running[0].PID)
	}
	return "running, it will be stopped"
}

// checkPorts finds ports that another program uses: stopping the member does not free them.
func checkPorts(m hostapi.Member, s hostapi.State) (checks []message.Finding) {
	if s.OtherDir != "" {
		detail := fmt.Sprintf("its etcd runs on %s, and data_dir is %s: correct data_dir", s.OtherDir, m.DataDir)
		return []message.Finding{{Name: hostapi.DataDirCheck, Subject: m.Name, Severity: message.Critical, What: detail}}
	}
	for _, p := range s.Ports {
		own := len(s.Running) == 0 && s.Active || p.PID == 0 && (s.Active || len(s.Running) > 0)
		for _, proc := range s.Running {
			own = own || proc.PID == p.PID
		}
		if !own {
			checks = append(checks, message.Finding{Name: "ports", Subject: m.Name, Severity: message.Critical,
				What: fmt.Sprintf(
					"%s is taken by process %d (%s), which does not use data_dir %s: end that process, or correct the "+
						"member's URL or data_dir", p.URL, p.PID, p.Owner, m.DataDir)})
		}
	}
	return checks
}

// checkFlags reports how much the host has seen of etcd's settings, unless it has found them wrong.
func checkFlags(m hostapi.Member, s hostapi.State) []message.Finding {
	f := s.Flags
	if f == nil {
		detail := "not found, so make sure that etcd starts as configured"
		if m.ServiceProperties().HasPodTemplate {
			detail = "not compared, because the member's settings are read from the StatefulSet"
		}
		return []message.Finding{{Name: hostapi.FlagsCheck, Subject: m.Name, Severity: message.UnknownSeverity, What: detail}}
	}
	switch {
	case slices.ContainsFunc(s.Problems, func(p hostapi.Problem) bool { return p.Check == hostapi.FlagsCheck && !p.Warn }):
		return nil
	case !f.Complete:
		return []message.Finding{{Name: hostapi.FlagsCheck, Subject: m.Name, Severity: message.UnknownSeverity, Quiet: true,
			What: "as configured, but not all of etcd's settings can be seen in " + f.From}}
	}
	return []message.Finding{{Name: hostapi.FlagsCheck, Subject: m.Name, Severity: message.OK, What: "as configured, by " +
		f.From}}
}

// findForceNewCluster returns where the etcd of a member has force-new-cluster, or "".
func findForceNewCluster(s hostapi.State) string {
	if s.Flags == nil || !s.Flags.ForceNewCluster {
		return ""
	}
	return cmp.Or(s.Flags.File, s.Flags.From)
}

// spareBytes is the room that a staged member needs beside its database, for WAL, snapshot and journal.
const spareBytes = 192 << 20

// checkSpace compares the free space with the size of what will be staged, for all members on the same file system.
func (fl *fleet) checkSpace(o *observation, m hostapi.Placed, size int64) (checks []message.Finding) {
	s := o.states[m.Name]
	if s.FreeBytes == 0 {
		return nil
	}
	shared := int64(0)
	for _, other := range fl.targets() {
		if other.On == m.On && o.states[other.Name].Device == s.Device {
			shared++
		}
	}
	need := shared * (size + spareBytes)
	status, verb := message.OK, "enough for"
	if s.FreeBytes < need {
		status, verb = message.Critical, "not enough for"
	}
	checks = append(checks, message.Finding{Name: diagnosis.SpaceCheck, Subject: m.Name, Severity: status,
		What: fmt.Sprintf("%s free beside %s, %s %s", catalog.Size(s.FreeBytes), s.DataDir, verb,
			catalog.Size(need))})
	if s.WALFree != 0 && s.WALFree < spareBytes {
		checks = append(checks, message.Finding{Name: diagnosis.SpaceCheck, Subject: m.Name, Severity: message.Critical,
			What: fmt.Sprintf("%s free beside wal_dir, not enough for %s", catalog.Size(s.WALFree),
				catalog.Size(spareBytes))})
	}
	return checks
}

// checkArchitecture finds a database that is too large for the requorum program of a host with 32 bits.
func checkArchitecture(member string, s hostapi.State, size int64) []message.Finding {
	if s.MaxDatabase == 0 || size <= s.MaxDatabase {
		return nil
	}
	return []message.Finding{{Name: "architecture", Subject: member, Severity: message.Critical, What: fmt.Sprintf(
		"the database has %s, and requorum opens at most %s there, nor does etcd more: the system has 32 bits; "+
			"build the member on a host with 64 bits", catalog.Size(size), catalog.Size(s.MaxDatabase))}}
}

// checkQuota finds a database that etcd would open with a NOSPACE alarm.
func checkQuota(name string, s hostapi.State, size int64) message.Finding {
	c := message.Finding{Name: "quota", Subject: name, Severity: message.OK}
	quota, by := int64(defaultQuota), "etcd's default"
	sure := false
	if f := s.Flags; f != nil {
		if f.QuotaBytes != 0 {
			quota, by, sure = f.QuotaBytes, f.From, true
		} else {
			sure = f.Complete
		}
	}
	switch {
	case quota < 0:
		c.What = "switched off by " + by
	case size < quota && size >= quota/10*9:
		c.Severity = message.Warning
		c.What = fmt.Sprintf("the database has %s without any history, the quota is %s (%s): etcd will soon refuse "+
			"writes; raise --quota-backend-bytes", catalog.Size(size), catalog.Size(quota), by)
	case size < quota:
		c.What = fmt.Sprintf("%s (%s), the database has %s", catalog.Size(quota), by, catalog.Size(size))
	case sure:
		c.Severity = message.Critical
		c.What = fmt.Sprintf("the database has %s without any history, the quota is %s (%s): etcd would "+
			"refuse writes; raise --quota-backend-bytes", catalog.Size(size), catalog.Size(quota), by)
		if len(s.Running) > 0 {
			c.What += ", and stop the etcd that runs there with the old one"
		}
	default:
		c.Severity = message.Warning
		c.What = fmt.Sprintf("the database has %s: make sure that --quota-backend-bytes is above that, etcd's "+
			"default is %s", catalog.Size(size), catalog.Size(quota))
	}
	return c
}

// findVersion returns the etcd version that the new members will run: the lowest one if they differ.
func (fl *fleet) findVersion(o *observation, src *databaseSource) (version string, check message.Finding, err error) {
	check = message.Finding{Name: VersionCheck, Severity: message.OK}
	found := map[string]string{}
	for _, m := range fl.targets() {
		if s := o.states[m.Name]; s.Version != "" {
			found[m.Name] = s.Version
		}
		for _, st := range o.statuses {
			if st.Err == nil && st.Endpoint == m.ClientURL && st.Version != "" && found[m.Name] == "" {
				found[m.Name] = st.Version
			}
		}
	}
	if fl.TargetVersion != "" {
		check.What = fl.TargetVersion + ", as asked for"
		for name, v := range found {
			if minor(v) != minor(fl.TargetVersion) {
				check.Severity = message.Warning
				check.What += fmt.Sprintf("; %s has %s", name, v)
			}
		}
		return fl.TargetVersion, check, nil
	}
	lowest := ""
	for _, v := range found {
		if lowest == "" || lessVersion(v, lowest) {
			lowest = v
		}
	}
	if lowest != "" {
		check.What = lowest + ", as found"
		for name, v := range found {
			if minor(v) != minor(lowest) {
				check.Severity = message.Warning
				check.What += fmt.Sprintf("; %s has %s", name, v)
			}
		}
		return lowest, check, nil
	}
	if src.serverVersion != "" {
		if !fl.isHostless { // such a plan never knows more, and names the version beside its members
			check.Severity = message.UnknownSeverity
		}
		check.What = src.serverVersion + ", as in the source; if your etcd differs, give --target-version"
		return src.serverVersion, check, nil
	}
	return "", check, fmt.Errorf("your etcd's version is not known (etcd --version shows it): "+
		"give restore --target-version, or set target_version of cluster %s in the configuration", fl.Cluster)
}

// survivesKill reports whether members run, and none has a version with a known defect after a crash. The last such
// defect is etcd-io/etcd#17780, by which the revision can fall.
func (o *observation) survivesKill() bool {
	var versions []string
	for _, s := range o.statuses {
		if s.Err == nil {
			versions = append(versions, s.Version)
		}
	}
	haveAllAnswered := len(versions) == len(o.statuses) && len(versions) >= len(o.states)
	for _, s := range o.states {
		if !s.Stopped() && !haveAllAnswered {
			versions = append(versions, s.Version) // of the program; empty for an image such as etcd:latest
		}
	}
	hasDefect := func(v string) bool { return lessVersion(v, "3.4.32") || minor(v) == "3.5" && lessVersion(v, "3.5.14") }
	return len(versions) > 0 && !slices.ContainsFunc(versions, hasDefect)
}

func minor(v string) string {
	parts := strings.SplitN(v, ".", 3)
	return strings.Join(parts[:min(2, len(parts))], ".")
}

func lessVersion(a, b string) bool {
	var x, y [3]int
	_, _ = fmt.Sscanf(a, "%d.%d.%d", &x[0], &x[1], &x[2]) // what is no number counts as 0
	_, _ = fmt.Sscanf(b, "%d.%d.%d", &y[0], &y[1], &y[2])
	return slices.Compare(x[:], y[:]) < 0
}

// refineLastServed returns the last moment at which the cluster served, by the stores (m) and by the hosts.
func refineLastServed(m Moment, o *observation, now time.Time) Moment {
	if len(o.healthy) > 0 {
		return Moment{Time: now.UTC(), Kind: MomentServing, Basis: "the cluster still serves"}
	}
	for name, s := range o.states {
		if s.LastWrite.After(m.Time) {
			m = Moment{Time: s.LastWrite, Kind: MomentLastWrite, Basis: "last write in the WAL of " + name}
		}
	}
	return m
}
