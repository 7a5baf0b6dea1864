package setup

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
)

// commentedMembers matches what [Draft.writeMembers] writes if it does not know all members.
var commentedMembers = regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(message.MissingMembers) +
	`.*\n    # members:\n(?:    #   .*\n)+`)

// isFromInit reports whether init or config recover has written a file.
func isFromInit(file string) bool {
	text, _ := disk.ReadFile(file) // a file that cannot be read is not changed
	return bytes.HasPrefix(text, []byte(message.InitMark)) || bytes.HasPrefix(text, []byte(message.RecoveredMark))
}

// MembersText returns the members as lines of the cluster's configuration. They are a comment unless the draft is
// complete.
func (d Draft) MembersText() string {
	var b strings.Builder
	d.writeMembers(func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) })
	return b.String()
}

// AddMembers returns a configuration with the members of a complete draft. They take the place of those that an earlier
// init has left as a comment. All other lines stay.
func (d Draft) AddMembers(file []byte) ([]byte, error) {
	if len(commentedMembers.FindAll(file, 2)) == 1 {
		file = commentedMembers.ReplaceAllLiteral(file, nil)
	}
	edit := config.NewEdit(file, d.Cluster)
	edit.SetWritten("members", d.MembersText())
	d.addLocalUser(edit)
	return edit.Text()
}
