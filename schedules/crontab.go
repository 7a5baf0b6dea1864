package schedules

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// normalize returns an expression as the library reads it. Unlike crontab(5), the library knows Sunday only as the
// first day of the week.
func normalize(spec string) string {
	const timeFields = 5

	fields := strings.Fields(spec)
	if len(fields) >= timeFields {
		last := len(fields) - 1
		days := strings.Split(fields[last], ",")
		for i, item := range days {
			days[i] = listDaysToSunday(item)
		}
		fields[last] = strings.Join(days, ",")
	}

	return strings.Join(fields, " ")
}

var (
	weekdays      = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
	rangeToSunday = regexp.MustCompile(`^(0?[0-7]|sun|mon|tue|wed|thu|fri|sat)-(0?7|sun)(?:/([1-9][0-9]?))?$`)
)

// listDaysToSunday returns day 7, or a range that ends with it, as a list of days from 0 to 6: "5,6,0" for "fri-sun".
// It returns any other text unchanged.
func listDaysToSunday(item string) string {
	if item == "7" || item == "07" {
		return "0"
	}

	match := rangeToSunday.FindStringSubmatch(strings.ToLower(item))
	if match == nil {
		return item
	}

	first, err := strconv.Atoi(match[1])
	if err != nil {
		first = slices.Index(weekdays, match[1])
	}
	if first == 0 && match[2] == "sun" { // one day, not the whole week
		return item
	}

	step, _ := strconv.Atoi(match[3]) // 0 without a step
	var days []string
	for day := first; day <= len(weekdays); day += max(1, step) {
		days = append(days, strconv.Itoa(day%len(weekdays)))
	}

	return strings.Join(days, ",")
}
