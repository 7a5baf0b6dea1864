package config

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/setting"
)

// isCron reports whether a text is a valid cron expression.
func isCron(text string) bool {
	_, err := parseCron(text)
	return err == nil
}

// adviseCron returns what to write instead of an invalid cron expression.
func adviseCron(text string) string {
	meant := guessCron(text)
	if isCron(meant) {
		return "write " + strconv.Quote(meant)
	}

	return `write five fields such as "0 * * * *" (UTC unless CRON_TZ=Europe/Berlin comes before them), ` +
		`"@hourly", or "@every 30m"`
}

// guessCron returns the expression for an interval such as 1h, a time of day, or a name such as hourly. For other
// texts, the result is invalid.
func guessCron(text string) string {
	bare := strings.TrimPrefix(text, "@")

	var interval setting.Duration
	err := interval.UnmarshalText([]byte(strings.TrimPrefix(bare, "every ")))
	if err == nil {
		withoutZeros := strings.NewReplacer("h0m0s", "h", "m0s", "m")
		return "@every " + withoutZeros.Replace(time.Duration(interval).String())
	}

	timeOfDay, err := time.Parse("15:04", bare)
	if err == nil {
		return timeOfDay.Format("4 15 * * *")
	}

	return "@" + strings.ToLower(bare)
}

var (
	// unquotedCron matches what comes before a value, and a value like a cron expression that begins with @ or *.
	unquotedCron = regexp.MustCompile(`([:,-]\s+|\[\s*)(@every\s+[\w.]+|@\w+|\*[\d/,-]*(?:\s+[\w*/?,-]*[\w*?]){4})`)
	// scheduleLine matches a line that has only schedules, and so no secret.
	scheduleLine = regexp.MustCompile(`^(schedules|snapshot|verify|expire|drill|defrag):[^}]*}?$`)
)

// findUnquotedSchedules returns a problem for each line with a cron expression that YAML accepts only in quotes. It
// returns nil unless these quotes make the file valid YAML.
func findUnquotedSchedules(file string, data []byte) Problems {
	if len(data) > maxFile {
		return nil
	}

	var problems Problems
	lines := strings.Split(string(data), "\n")
	for i, line := range lines {
		line, _, _ = strings.Cut(line, "#")
		found := unquotedCron.FindStringSubmatch(line)
		if found == nil {
			continue
		}

		quoted := unquotedCron.ReplaceAllString(line, `$1"$2"`)
		shown := strings.TrimSpace(quoted)
		if !scheduleLine.MatchString(shown) {
			if !isCron(found[2]) { // it can be a password
				continue
			}
			shown = strconv.Quote(found[2])
		}

		lines[i] = quoted
		problems = append(problems, Problem{File: file, Line: i + 1, Column: 1,
			What: "not YAML: a schedule that begins with @ or * needs quotes", Advice: "write " + shown})
	}

	_, remaining := document(file, []byte(strings.Join(lines, "\n")))
	if remaining != nil {
		return nil
	}

	return problems
}
