package setup

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// BackUp enables and starts the service, and returns a backup that the service has then taken. A backup that is not
// complete comes with an error.
func (s *Service) BackUp(ctx context.Context, cfg *config.Config, cl *config.Cluster,
	repo *repository.Repository) (backup.Result, error) {
	run, err := s.start(ctx, cfg, cl, repo)
	if err != nil {
		return backup.Result{}, err
	}
	snap, _, err := history.Load(ctx, repo).Find(run.Snapshot, time.Now())
	var m catalog.Manifest
	if err == nil {
		m, err = repo.Manifest(ctx, snap)
	}
	if err == nil && run.Error != "" {
		err = errors.New(run.Error)
	}
	return backup.Result{Manifest: m, Stores: snap.Stores}, err
}

// start enables and starts the service, and returns the record of a backup that the service has then taken. After an
// error, a service that was not enabled before is stopped and disabled, so that it does not look as if it worked.
func (s *Service) start(ctx context.Context, cfg *config.Config, cl *config.Cluster,
	repo *repository.Repository) (catalog.Run, error) {
	if err := cfg.RefuseDefaultSchedules(); err != nil { // else only the journal would have the reason
		return catalog.Run{}, err
	}

	_, notEnabled := systemctl(ctx, "is-enabled")
	run, err := startAndAwait(ctx, cfg, cl, repo)
	if err != nil && notEnabled != nil {
		_, undoErr := systemctl(context.WithoutCancel(ctx), "disable", "--now")
		err = errors.Join(err, undoErr)
	}
	return run, err
}

func startAndAwait(ctx context.Context, cfg *config.Config, cl *config.Cluster,
	repo *repository.Repository) (catalog.Run, error) {
	limit := time.Duration(cl.Schedules.Deadline)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("it has taken no backup within %s", limit))
	defer cancel()
	begun := time.Now()
	for _, command := range [][]string{{"enable"}, {"restart"}, {"kill", "--kill-who=main", "--signal=USR1"}} {
		if _, err := systemctl(ctx, command...); err != nil {
			return catalog.Run{}, err
		}
	}
	host, _ := os.Hostname() // as the service reads it
	process, err := systemctl(ctx, "show", "--property=MainPID")
	for err == nil {
		runs, _ := repo.RunsOf(ctx, "backup", begun.Add(-time.Second)) // a store that fails is an alert of the service
		if i := slices.IndexFunc(runs, func(r catalog.Run) bool {
			return r.User == serviceUser && r.Host == host && r.Snapshot != "" && r.Started.After(begun)
		}); i >= 0 {
			return runs[i], nil
		}
		if failure := askForFailure(ctx, cfg.Serve, cl.Name); failure != "" {
			return catalog.Run{}, errors.New(failure)
		}
		if now, err := systemctl(ctx, "show", "--property=MainPID"); err == nil && now != process {
			return catalog.Run{}, errors.New("its process has ended")
		}
		err = timeout.Sleep(ctx, 500*time.Millisecond)
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return catalog.Run{}, err
}

// IsWorking reports whether the service is enabled, runs, and reports nothing that keeps it from backups.
func (s *Service) IsWorking(ctx context.Context, cfg *config.Config, cl *config.Cluster) bool {
	_, notEnabled := systemctl(ctx, "is-enabled")
	_, notActive := systemctl(ctx, "is-active")
	return notEnabled == nil && notActive == nil && askForFailure(ctx, cfg.Serve, cl.Name) == ""
}

// askForFailure returns why the service cannot back up a cluster, or "" if it reports no failure.
func askForFailure(ctx context.Context, serving config.Serve, cluster string) string {
	// Only the API has the cause. It is asked last, so that it knows of every failure that the status has.
	status, _ := systemctl(ctx, "show", "--value", "--property=StatusText") // the API may still answer
	for _, alert := range askForAlerts(ctx, serving) {
		if check.StopsBackups(alert.Finding, alert.Cluster, cluster) {
			return alert.What
		}
	}

	if check.UnitStatusFails(status, cluster) {
		return "it reports that its backup fails, and its log has the cause"
	}
	return ""
}

// A serviceAlert is the part of an alert in the API of the service that init reads.
type serviceAlert struct {
	message.Finding
	Cluster string `json:"cluster"`
}

// askForAlerts returns the open problems of the service, or nil if it does not answer.
func askForAlerts(ctx context.Context, serving config.Serve) []serviceAlert {
	scheme, transport := "http", &http.Transport{DisableKeepAlives: true} // without a proxy
	if serving.TLS != nil {
		scheme, transport.TLSClientConfig = "https", trustOnly(serving.TLS)
	}

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+serving.Listen+"/api/v1/alerts", nil)
	if err != nil {
		return nil
	}
	if bearer := serving.Bearer(); bearer != nil {
		token, _ := bearer() // config check has read it
		request.Header.Set("Authorization", "Bearer "+token)
	}

	response, err := (&http.Client{Transport: transport, Timeout: 5 * time.Second}).Do(request)
	if err != nil {
		return nil
	}
	defer response.Body.Close()

	var alerts []serviceAlert
	_ = json.NewDecoder(response.Body).Decode(&alerts) // an error is no list of alerts
	return alerts
}

// trustOnly returns the settings of a client that accepts exactly the certificate of the service, whose names need not
// include the address on which it listens.
func trustOnly(server *config.ServerTLS) *tls.Config {
	verify := func(state tls.ConnectionState) error {
		own, err := tls.LoadX509KeyPair(string(server.Cert), string(server.Key))
		if err != nil {
			return err
		}
		if !own.Leaf.Equal(state.PeerCertificates[0]) {
			return errors.New("another server answers")
		}
		return nil
	}
	return &tls.Config{InsecureSkipVerify: true, VerifyConnection: verify} //nolint:gosec // verify replaces the check
}

// systemctl runs a command for the unit of the service, and returns its output.
func systemctl(ctx context.Context, args ...string) (string, error) {
	return systemctlFor(ctx, serviceUnit, args...)
}

func systemctlFor(ctx context.Context, unit string, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "systemctl", append(args, unit)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("systemctl %s: %w: %s", args[0], err, strings.Join(strings.Fields(string(out)), " "))
	}
	return string(out), nil
}
