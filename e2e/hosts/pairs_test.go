package hosts

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// This file measures how long a repair of lost data dirs lets people and clients wait, beside the last release and a
// restore by hand. Times are printed, and never asserted.

// A moment ends a wait that begins with the start of repair.
type moment string

const (
	untilQuestion moment = "the question"
	untilServing  moment = "etcd serves"
	untilFirstRow moment = "the first row through HAProxy"
	untilNewPod   moment = "a new pod is ready"
	untilEnd      moment = "the command ends"
)

// repairTimes are the times of one repair.
type repairTimes map[moment]time.Duration

// A pairedTrial is an outage that the contenders end in turn, on the same machines.
type pairedTrial struct {
	name         string // without a comma, because it becomes a part of the options of a mount
	installation installation
	prepare      string // a script for the first machine; can be empty
	moments      []moment
	repair       func(*life, layout) repairTimes // loses the data, and repairs
	byHand       func(*life, layout) repairTimes // does the same without requorum; nil if clients never wait
}

// pairedTrials has Pigsty for Patroni, because its etcd has the default timers.
func pairedTrials() []pairedTrial {
	const withFailsafe = "patronictl edit-config --force --set loop_wait=10 --set failsafe_mode="
	return []pairedTrial{
		{name: "Patroni with failsafe off", installation: pigsty, prepare: withFailsafe + "false",
			moments: []moment{untilQuestion, untilFirstRow, untilEnd},
			repair:  (*life).timePatroni, byHand: (*life).timePatroniByHand},
		{name: "Patroni with failsafe on", installation: pigsty, prepare: withFailsafe + "true",
			moments: []moment{untilQuestion, untilEnd}, repair: (*life).timePatroni},
		{name: "kubeadm", installation: kubeadmOn("kubeadm", 1, nil),
			moments: []moment{untilNewPod, untilEnd}, repair: (*life).timeNewPod, byHand: (*life).timeNewPodByHand},
		{name: "Kubespray", installation: kubespray,
			moments: []moment{untilServing}, repair: (*life).timeServing, byHand: (*life).timeServingByHand},
	}
}

func TestPairs(t *testing.T) {
	pairs, err := strconv.Atoi(need.Provided(t, "REQUORUM_LAB_PAIRS"))
	if err != nil || pairs < 1 {
		t.Fatal("PAIRS must be a number from 1")
	}
	built := release(need.Provided(t, "REQUORUM_LAB_RELEASE"))
	isOnlyByHand := os.Getenv("REQUORUM_LAB_BESIDE") == "hand"

	table := "| outage | until | baseline | its time | present | ratio | worst present | repairs |\n" +
		strings.Repeat("| --- ", 8) + "|\n"
	for _, trial := range pairedTrials() {
		if isOnlyByHand && trial.byHand == nil {
			continue
		}

		t.Run(trial.name, func(t *testing.T) {
			l := &life{scene: &scene{t: t, site: newSite(t, 0)}, installation: trial.installation, built: built,
				administrator: "ann"}
			running := l.setUpForPairs(trial.prepare)

			var present []repairTimes
			if !isOnlyByHand {
				var released []repairTimes
				released, present = trial.alternateWithRelease(l, running, pairs)
				table += trial.formatRows(command.FifthRelease, released, present)
			}

			// This comes last, because it begins a history which the store does not know.
			if trial.byHand != nil {
				for len(present) < pairs {
					present = append(present, trial.timeProgram(l, running, presentProgram))
				}
				table += trial.formatRows("by hand", trial.repeatByHand(l, running, pairs), present)
			}
		})
	}
	t.Log("\nMedians, from the start of repair:\n\n" + table)
}

// formatRows returns a row for each moment that the baseline has.
func (p pairedTrial) formatRows(name string, baseline, present []repairTimes) (rows string) {
	for _, m := range p.moments {
		if _, isMeasured := baseline[0][m]; isMeasured {
			rows += fmt.Sprintf("| %s | %s | %s | %s |\n", p.name, m, name, comparePairs(baseline, present, m))
		}
	}
	return rows
}

// The two programs on the first machine.
const releasedProgram, presentProgram = "/root/released", "/root/present"

// alternateWithRelease lets the two programs take turns in going first.
func (p pairedTrial) alternateWithRelease(l *life, running layout, pairs int) (released, present []repairTimes) {
	measured, order := map[string][]repairTimes{}, []string{releasedProgram, presentProgram}
	for range pairs {
		for _, program := range order {
			measured[program] = append(measured[program], p.timeProgram(l, running, program))
		}
		slices.Reverse(order)
	}
	return measured[releasedProgram], measured[presentProgram]
}

func (p pairedTrial) repeatByHand(l *life, running layout, pairs int) (byHand []repairTimes) {
	l.prepareByHand()
	for range pairs {
		byHand = append(byHand, p.byHand(l, running))
	}
	l.t.Log("by hand", byHand)
	return byHand
}

// timeProgram installs a program, sends it to the other machines as an upgrade does, and times its repair.
func (p pairedTrial) timeProgram(l *life, running layout, program string) repairTimes {
	l.installProgram(program)
	l.requorum("runs", "dcs").Exits(l.t, command.ExitOK)
	l.awaitCapture(time.Now())

	found := p.repair(l, running)
	l.t.Log(program, found)
	return found
}

func (l *life) installProgram(program string) {
	l.shell("install "+program+` "$(realpath "$(command -v requorum)")"`, l.all[0])
}

// comparePairs returns the cells of a moment: both medians, their ratio, the worst present time, and the counts.
func comparePairs(released, present []repairTimes, m moment) string {
	sorted := func(all []repairTimes) (seconds []float64) {
		for _, w := range all {
			seconds = append(seconds, w[m].Seconds())
		}
		slices.Sort(seconds)
		return seconds
	}
	median := func(s []float64) float64 { return (s[(len(s)-1)/2] + s[len(s)/2]) / 2 }

	before, now := sorted(released), sorted(present)
	counts := fmt.Sprintf("%d and %d", len(before), len(now))
	if len(before) == 0 || len(now) == 0 {
		return "| | | | " + counts
	}
	return fmt.Sprintf("%.1f s | %.1f s | %.2f | %.1f s | %s", median(before), median(now), median(now)/median(before),
		slices.Max(now), counts)
}

func TestComparePairs(t *testing.T) {
	ending := func(seconds ...time.Duration) (all []repairTimes) {
		for _, s := range seconds {
			all = append(all, repairTimes{untilEnd: s * time.Second})
		}
		return all
	}
	const want = "40.0 s | 20.0 s | 0.50 | 21.0 s | 3 and 2"
	if got := comparePairs(ending(90, 30, 40), ending(21, 19), untilEnd); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// setUpForPairs installs the client and the package. The released program writes the configuration, so that both
// programs can read it, and runs the service.
func (l *life) setUpForPairs(prepare string) layout {
	running := l.install()
	l.shell(prepare, l.all[0])

	setUp := l.installation.setUp
	for _, line := range setUp.commands {
		l.enter(l.all[0], setUp.page, line)
		if line == installPackage {
			l.shell(`cp "$(command -v requorum)" `+presentProgram, l.all[0])
			must(l.t, "cp", command.AtCommit(l.t, command.FifthRelease), l.all[0].disk("root", releasedProgram))
			l.installProgram(releasedProgram)
		}
	}

	l.logOut()
	l.awaitDrill()
	l.proveAll(running)
	return running
}

// pagingTime is how long an outage lasts before its repair begins. It is longer than Patroni's ttl.
const pagingTime = 35 * time.Second

func (l *life) timePatroni(running layout) repairTimes {
	running.(*patroniLayout).wipeEtcd()
	time.Sleep(pagingTime)

	found, begun := repairTimes{}, time.Now()
	r := answerQuestions(l.t, l.all[0].login(l.t, s3Login...), func(name, _ string) string {
		if name == "" {
			return "yes"
		}
		found[untilQuestion] = time.Since(begun)
		return name
	}, "requorum", "repair", "dcs")
	found[untilEnd] = time.Since(begun)
	l.t.Log(r.Exits(l.t, command.ExitOK))

	running.prove()
	found[untilFirstRow] = l.awaitFirstRow(running.(*patroniLayout), begun)
	return found
}

// timePatroniByHand accepts any primary, and counts no rows. The lab danger shows what this procedure can lose.
func (l *life) timePatroniByHand(running layout) repairTimes {
	p := running.(*patroniLayout)
	p.wipeEtcd()
	time.Sleep(pagingTime)

	// The restored etcd never answers a login token of the old cluster, and Patroni keeps its token until a restart.
	steps := withSystemctl(p.member, "etcd", p.etcdData)
	steps.start += "; systemctl restart patroni"

	begun := time.Now()
	l.restoreByHand(steps)
	return repairTimes{untilFirstRow: l.awaitFirstRow(p, begun)}
}

// awaitFirstRow returns how long after begun the client has sent the first row that was acknowledged.
func (l *life) awaitFirstRow(p *patroniLayout, begun time.Time) time.Duration {
	p.db.awaitRows(l.t, 5)
	rows := p.db.ledger(l.t)
	first := slices.IndexFunc(rows, func(sent int64) bool { return sent >= begun.UnixMilli() })
	return time.UnixMilli(rows[first]).Sub(begun)
}

// newPodScript creates a pod as soon as the restored objects can be read, and prints the time at which it is ready.
const newPodScript = `. /mnt/node.sh; export KUBECONFIG=/root/user/kubeconfig
	until kubectl --request-timeout 2s get serviceaccount app && kubectl run timed --image $pause; do sleep 0.5; done >&2
	kubectl wait --for condition=Ready --timeout 3m pod/timed >&2
	date +%s%3N
	kubectl events --for pod/timed >&2
	systemctl show kubelet --property ActiveEnterTimestamp >&2; date >&2
	kubectl delete pod timed --now >&2`

func (l *life) timeNewPod(running layout) repairTimes {
	pod, end := l.timePodAfter(running, func() { l.follow(l.installation.repair) })
	running.prove()
	return repairTimes{untilNewPod: pod, untilEnd: end}
}

func (l *life) timeNewPodByHand(running layout) repairTimes {
	pod, _ := l.timePodAfter(running, func() { l.restoreByHand(withStaticPods) })
	return repairTimes{untilNewPod: pod}
}

// timePodAfter loses the data, and returns the times from the start of restore until a new pod and until its end.
func (l *life) timePodAfter(running layout, restore func()) (pod, end time.Duration) {
	running.loseData()
	creating := command.Start(l.t, l.all[0].login(l.t), "bash", "-ec", newPodScript)

	begun := time.Now()
	restore()
	end = time.Since(begun)

	r := creating.Wait(l.t).Exits(l.t, command.ExitOK)
	l.t.Log(r.Stderr) // it shows what a late pod has waited for
	ready := parseIDs(l.t, r.Stdout)
	return time.UnixMilli(ready[0]).Sub(begun), end
}

func (l *life) timeServing(running layout) repairTimes {
	watch := &stopwatch{life: l, trial: l.installation.speed}
	running.loseData()
	took := watch.timeOutage(func() { l.follow(l.installation.repair) })
	running.prove()
	return repairTimes{untilServing: took}
}

func (l *life) timeServingByHand(running layout) repairTimes {
	watch := &stopwatch{life: l, trial: l.installation.speed}
	running.loseData()
	return repairTimes{untilServing: watch.timeOutage(func() { l.restoreByHand(watch.trial.byHand) })}
}
