// Usage: example CONFIG PREFIX. It does a day's work for the cluster of a configuration, and prints past keys.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/requorum/requorum"
)

func main() {
	requorum.RunChild()

	if err := run(context.Background(), os.Args[1], os.Args[2]); err != nil {
		log.Print(err)
		os.Exit(requorum.ExitCode(err))
	}
}

func run(ctx context.Context, file, prefix string) error {
	c, err := requorum.OpenConfig(ctx, file, "")
	if err != nil {
		return err
	}
	if _, err := c.Backup(ctx); err != nil {
		return err
	}
	if _, err := c.Expire(ctx, requorum.ExpireOptions{}); err != nil {
		return err
	}

	drill, err := c.Drill(ctx, requorum.DrillOptions{})
	if err != nil {
		return err
	}
	fmt.Println("drill", drill.ID, "restored backup", drill.Backup, "in", drill.RTO)

	health, err := c.Check(ctx)
	if err != nil {
		return err
	}
	fmt.Println("health:", health.Severity)
	for _, p := range health.Problems {
		fmt.Println(p.Severity, p.What, p.Advice)
	}

	for kv, err := range c.Get(ctx, prefix, requorum.GetOptions{Prefix: true}) {
		if err != nil {
			return err
		}
		fmt.Printf("%s=%s\n", kv.Key, kv.Value)
	}
	return nil
}
