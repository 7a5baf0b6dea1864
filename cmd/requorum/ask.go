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
