package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/requorum/requorum/internal/message"
)

// Crontab returns the lines for cron that back up the cluster name. They print only warnings and errors, which cron
// mails.
func Crontab(configFile, name string) string {
	program, err := os.Executable()
	if err != nil {
		program = "requorum"
	}
	words := []string{program}
	if file, err := filepath.Abs(configFile); err == nil && file != packagedConfig {
		words = append(words, "-c", file)
	}
	return fmt.Sprintf("17 * * * * %s backup %s --refuse-held >/dev/null && %[1]s expire %[2]s >/dev/null\n"+
		"47 3 * * * %[1]s verify %[2]s >/dev/null", strings.ReplaceAll(message.QuoteCommand(words...), "%", `\%`), name)
}
