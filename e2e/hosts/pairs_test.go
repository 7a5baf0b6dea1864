package hosts

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// This file measures how long a repair of lost data dirs lets people and clients wait, beside the last release. Times
// are printed, and never asserted.

// A moment ends a wait that begins with the start of repair.
type moment string

const (
	untilQuestion moment = "the question"
	untilServing  moment = "etcd serves"
	untilFirstRow moment = "the first row through HAProxy"
	untilNewPod   moment = "a new pod is ready"
	untilEnd      moment = "the command ends"
	untilByHand   moment = "by hand, without requorum: etcd serves"
)

// repairTimes are the times of one repair.
type repairTimes map[moment]time.Duration

// A pairedTrial is an outage that both programs repair.
type pairedTrial struct {
	name         string // without a comma, because it becomes a part of the options of a mount
	installation installation
	moments      []moment
	repair       func(*life, layout) repairTimes // loses the data, and repairs
}

// pairedTrials has Pigsty for Patroni, because its etcd has the default timers.
func pairedTrials() []pairedTrial {
	return []pairedTrial{
		{"Patroni with failsafe off", pigsty, []moment{untilQuestion, untilFirstRow, untilEnd},
			func(l *life, running layout) repairTimes { return l.timePatroni(running, "false") }},
		{"Patroni with failsafe on", pigsty, []moment{untilQuestion, untilEnd},
			func(l *life, running layout) repairTimes { return l.timePatroni(running, "true") }},
		{"kubeadm", kubeadmOn("kubeadm", 1, nil), []moment{untilNewPod, untilEnd}, (*life).timeNewPod},
		{"Kubespray", kubespray, []moment{untilServing, untilByHand}, (*life).timeServing},
	}
}

// TestPairs gives every repair new machines, which only one program has set up. The two programs take turns in going
// first.
func TestPairs(t *testing.T) {
	pairs, err := strconv.Atoi(need.Provided(t, "REQUORUM_LAB_PAIRS"))
	if err != nil || pairs < 1 {
		t.Fatal("PAIRS must be a number from 1")
	}
	built := release(need.Provided(t, "REQUORUM_LAB_RELEASE"))
	const present, released = "present", command.FifthRelease

	table := "| outage | until | " + released + " | present | ratio | worst present | repairs |\n" +
		strings.Repeat("| --- ", 7) + "|\n"
	for _, trial := range pairedTrials() {
		t.Run(trial.name, func(t *testing.T) {
			measured, order := map[string][]repairTimes{}, []string{released, present}
			for pair := range pairs {
				for _, program := range order {
					t.Run(fmt.Sprint(program, "-", pair+1), func(t *testing.T) {
						l := &life{scene: &scene{t: t, site: newSite(t, 0)}, installation: trial.installation,
							built: built, administrator: "ann"}
						found := trial.repair(l, l.setUpWith(program == released))
						t.Log(found)
						measured[program] = append(measured[program], found)
					})
				}
				slices.Reverse(order)
			}

			for _, m := range trial.moments {
				cells := comparePairs(measured[released], measured[present], m)
				table += fmt.Sprintf("| %s | %s | %s |\n", trial.name, m, cells)
			}
		})
	}
	t.Log("\nMedians, from the start of repair:\n\n" + table)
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

// setUpWith installs the client and the package, in which the released program can replace the present one. It returns
// when the service has stored the client's writes.
func (l *life) setUpWith(isReleased bool) layout {
	i := l.installation
	l.all = l.bootDebians(l.t, i.system(l.t), i.equipment(l.t), i.hosts)
	l.t.Cleanup(l.logAfterFailure)
	l.startS3(l.t, "incidents-secret")
	l.prepareMachines()
	running := i.install(l)

	for _, line := range i.setUp.commands {
		l.enter(l.all[0], i.setUp.page, line)
		if line == installPackage && isReleased {
			must(l.t, "cp", command.AtCommit(l.t, command.FifthRelease), l.all[0].disk("root", "/root/released"))
			l.shell(`install /root/released "$(realpath "$(command -v requorum)")"`, l.all[0])
		}
	}
	l.logOut()
	l.awaitDrill()
	l.proveAll(running)
	return running
}

// pagingTime is how long an outage lasts before its repair begins. It is longer than Patroni's ttl.
const pagingTime = 45 * time.Second

// timePatroni repairs a scope with Patroni's default timers, and this value of failsafe_mode.
func (l *life) timePatroni(running layout, failsafe string) repairTimes {
	l.shell("patronictl edit-config --force --set loop_wait=10 --set failsafe_mode="+failsafe, l.all[0])
	l.proveAll(running) // all nodes have passed through their loops
	running.loseData()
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
	rows := running.(*patroniLayout).db.ledger(l.t)
	first := slices.IndexFunc(rows, func(sent int64) bool { return sent >= begun.UnixMilli() }) // prove has added some
	found[untilFirstRow] = time.UnixMilli(rows[first]).Sub(begun)
	return found
}

// newPodScript creates a pod as soon as the restored objects can be read, and prints the time at which it is ready.
const newPodScript = `. /mnt/node.sh; export KUBECONFIG=/root/user/kubeconfig
	until kubectl --request-timeout 2s get serviceaccount app && kubectl run timed --image $pause; do sleep 0.5; done >&2
	kubectl wait --for condition=Ready --timeout 3m pod/timed >&2
	date +%s%3N`

func (l *life) timeNewPod(running layout) repairTimes {
	running.loseData()
	pod := command.Start(l.t, l.all[0].login(l.t), "bash", "-ec", newPodScript)

	begun := time.Now()
	l.follow(l.installation.repair)
	found := repairTimes{untilEnd: time.Since(begun)}

	ready := parseIDs(l.t, pod.Wait(l.t).Exits(l.t, command.ExitOK).Stdout)
	found[untilNewPod] = time.UnixMilli(ready[0]).Sub(begun)
	running.prove()
	return found
}

// timeServing repairs, and then restores the same machines by hand.
func (l *life) timeServing(running layout) repairTimes {
	watch := &stopwatch{life: l, trial: l.installation.speed}
	running.loseData()
	watch.timeRepair(func() { l.follow(l.installation.repair) })
	l.proveAll(running)
	return repairTimes{untilServing: watch.compared, untilByHand: watch.timeByHand(running)}
}
