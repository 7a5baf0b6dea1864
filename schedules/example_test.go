package schedules_test

import (
	"fmt"
	"log"
	"time"

	"github.com/requorum/requorum/schedules"
)

// A schedule is due whenever one of its expressions is.
func Example() {
	schedule, err := schedules.Parse("0 */6 * * *", "30 14 * * *")
	if err != nil {
		log.Fatal(err)
	}
	t := time.Date(2026, 3, 1, 10, 0, 0, 0, time.UTC)
	for range 3 {
		t = schedule.Next(t)
		fmt.Println(t.UTC().Format("15:04"))
	}
	// Output:
	// 12:00
	// 14:30
	// 18:00
}
