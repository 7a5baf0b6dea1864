package main

import (
	"context"
	"encoding/json"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/restore/ssh"
	"github.com/requorum/requorum/restore/statefulset"
	"github.com/requorum/requorum/setup"
)

// newHostAgentCommand returns the hidden command that requorum runs on hosts over SSH, and in pods.
func newHostAgentCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:    "host-agent",
		Short:  "Serve a restore on the host of a member (run by requorum over SSH)",
		Hidden: true,
	}
	cli.GroupCommand(cmd)
	var idle time.Duration
	wait := &cobra.Command{
		Use:   "wait",
		Short: "Keep a pod running while other commands run in it",
		Args:  a.ExactArgs(),
		Run:   func(cmd *cobra.Command, _ []string) { statefulset.Wait(cmd.Context(), idle) },
	}
	cli.DurationVar(wait.Flags(), &idle, "idle", time.Minute, "end after this `DURATION` without another process")
	var copies []string
	hold := &cobra.Command{
		Use:   "hold",
		Short: "Protect this program from removal until stdin ends",
		Args:  a.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return agentError(ssh.HoldBinary(hostContext(cmd.Context()), os.Stdin, os.Stdout, version, copies...))
		},
	}
	hold.Flags().StringSliceVar(&copies, "copies", nil, "remove the unused copies of requorum in these `DIRS`")
	cmd.AddCommand(wait, hold,
		&cobra.Command{
			Use:   "install FILE",
			Short: "Copy this program, for a helper pod",
			Args:  a.ExactArgs("FILE"),
			RunE:  func(_ *cobra.Command, args []string) error { return statefulset.Install(args[0]) },
		},
		&cobra.Command{
			Use:   "serve",
			Short: "Carry out one request that comes on stdin",
			Args:  a.ExactArgs(),
			RunE: func(cmd *cobra.Command, _ []string) error {
				return agentError(ssh.Serve(hostContext(cmd.Context()), os.Stdin, os.Stdout,
					local.New(local.Options{}), version))
			},
		},
		&cobra.Command{
			Use:   "keep",
			Short: "Remove this program when stdin ends",
			Args:  a.ExactArgs(),
			RunE: func(cmd *cobra.Command, _ []string) error {
				return agentError(ssh.Keep(hostContext(cmd.Context()), os.Stdin, os.Stdout, version))
			},
		},
		&cobra.Command{
			Use:   "changeable COMMAND",
			Short: "Name a script of a shell command that another user can change, for the daily check",
			Args:  a.ExactArgs("COMMAND"),
			RunE: func(_ *cobra.Command, args []string) error {
				found, err := setup.FindChangeableScript(args[0])
				if err != nil {
					return agentError(err)
				}
				return json.NewEncoder(os.Stdout).Encode(found)
			},
		},
		newDescribeCommand(a, "servers", "Describe the etcd servers on this machine, for init", local.Installed),
		newDescribeCommand(a, "containers", "Describe the containers with etcd, for init", setup.Containers),
		newDescribeNodesCommand(a))
	return cmd
}

// newDescribeCommand returns a command that prints what it finds on this machine, in JSON.
func newDescribeCommand[T any](a *cli.App, name, short string, find func(context.Context) (T, error)) *cobra.Command {
	return &cobra.Command{
		Use:   name,
		Short: short,
		Args:  a.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			found, err := find(cmd.Context())
			if err != nil {
				return agentError(err)
			}
			return json.NewEncoder(os.Stdout).Encode(found)
		},
	}
}

// hostContext prepares a process that must complete its change even if the SSH connection breaks. It notices that by
// the end of its stdin.
func hostContext(ctx context.Context) context.Context {
	vanished := make(chan os.Signal, 1)
	// Caught, so that what it starts does not inherit that they are ignored.
	signal.Notify(vanished, syscall.SIGPIPE, syscall.SIGHUP)
	return ctx
}

// agentError prints an error of the host agent for the coordinator, and returns its exit code as an error.
func agentError(err error) error {
	if err == nil {
		return nil
	}
	_, _ = os.Stderr.WriteString("requorum: " + err.Error() + "\n") // the coordinator reads it
	return cli.CodeError{Code: ssh.ExitCode(err)}
}

// newDescribeNodesCommand returns the command of the host agent that readPatroniNodes runs.
func newDescribeNodesCommand(a *cli.App) *cobra.Command {
	return newDescribeCommand(a, "patroni", "Describe the Patroni nodes on this machine, for a restore",
		local.PatroniNodes)
}
