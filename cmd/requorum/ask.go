package main

import (
	"bufio"
	"context"
	"fmt"
	"strings"
)

// ask prints a question and returns the answer, one line. It ends with ctx.
func (a *app) ask(ctx context.Context, question string) (string, error) {
	fmt.Fprint(a.err, question)
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(a.in).ReadString('\n')
		answer <- strings.TrimSpace(line)
	}()
	select {
	case <-ctx.Done():
		fmt.Fprintln(a.err) // the next message gets a line of its own
		return "", context.Cause(ctx)
	case line := <-answer:
		return line, nil
	}
}

// askName asks a person to type the name of the cluster, and reports whether the answer was right. It asks again after
// a typing mistake, but not after an empty line or a no.
func (t *target) askName(ctx context.Context) (bool, error) {
	for range 3 {
		answer, err := t.ask(ctx, "Type "+t.cluster.Name+" to continue: ")
		switch {
		case err != nil:
			return false, err
		case answer == t.cluster.Name:
			return true, nil
		case answer == "", strings.EqualFold(answer, "n"), strings.EqualFold(answer, "no"):
			return false, nil
		}
		t.printNote("%q is not the name of the cluster.", answer)
	}
	return false, nil
}
