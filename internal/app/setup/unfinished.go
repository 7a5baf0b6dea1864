package setup

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/sys/disk"
)

// commentedMembers matches what [Draft.writeMembers] writes if it does not know all members.
var commentedMembers = regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(missingMembers) +
	`.*\n    # members:\n(?:    #   .*\n)+`)

// IsFromInit reports whether init or config recover has written a file, and whether the members in it are still a
// comment.
func IsFromInit(file string) (isFromInit, lacksMembers bool) {
	text, _ := disk.ReadFile(file) // a file that cannot be read is not changed
	isFromInit = bytes.HasPrefix(text, []byte(initMark)) || bytes.HasPrefix(text, []byte(config.RecoveredMark))
	return isFromInit, commentedMembers.Match(text)
}

// CompleteMembers replaces the members that an earlier init has left as a comment. All other lines stay.
func (d Draft) CompleteMembers(file string) error {
	var b strings.Builder
	d.writeMembers(func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) })
	return editFile(file, func(text []byte) ([]byte, error) {
		if len(commentedMembers.FindAll(text, 2)) != 1 {
			return nil, errors.New("it does not have one comment with members")
		}
		return commentedMembers.ReplaceAllLiteral(text, []byte(b.String())), nil
	})
}
