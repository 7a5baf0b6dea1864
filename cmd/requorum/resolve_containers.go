package main

import (
	"fmt"
	"net"
	"os"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/internal/message"
)

// newResolveContainersCommand returns the hidden command of requorum-docker.service.
func newResolveContainersCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:    "resolve-containers",
		Short:  "Give the service the addresses of containers, at the socket that systemd passes",
		Hidden: true,
		Args:   a.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Getenv("LISTEN_FDS") != "1" {
				return message.Usage("only requorum-docker.socket starts this command")
			}
			const firstPassed = 3 // sd_listen_fds(3)
			socket := os.NewFile(firstPassed, "socket")
			listener, err := net.FileListener(socket)
			socket.Close() // docker must not inherit it
			if err != nil {
				return fmt.Errorf("the socket from systemd: %w", err)
			}
			return docker.Local().ServeAddresses(cmd.Context(), listener)
		},
	}
}
