package setup

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
)

// ReloadService makes the installed service read a configuration again, if it runs with that file. It reports whether
// it has done so.
func ReloadService(ctx context.Context, configFile string) (bool, error) {
	path, err := filepath.Abs(configFile)
	if err != nil {
		return false, err
	}
	isActive := func() bool {
		return exec.CommandContext(ctx, "systemctl", "is-active", "--quiet", "requorum").Run() == nil
	}
	if ServiceFor(path) == nil || !isActive() {
		return false, nil
	}
	if out, err := exec.CommandContext(ctx, "systemctl", "reload", "requorum").CombinedOutput(); err != nil {
		return false, fmt.Errorf("systemctl reload requorum: %w: %s", err, strings.TrimSpace(string(out)))
	}
	return true, nil
}
