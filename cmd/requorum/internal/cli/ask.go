package cli

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/requorum/requorum/internal/message"
)

// Ask prints a question and returns the answer, one line. It ends with ctx, and with a hangup.
func (a *App) Ask(ctx context.Context, question string) (string, error) {
	fmt.Fprint(a.Err, question)
	asked := Now()
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(a.In).ReadString('\n')
		answer <- strings.TrimSpace(line)
	}()
	select {
	case <-ctx.Done():
		fmt.Fprintln(a.Err) // the next message gets a line of its own
		return "", context.Cause(ctx)
	case <-a.session.ended:
		fmt.Fprintln(a.Err)
		return "", a.HungUp()
	case line := <-answer:
		if err := a.HungUp(); err != nil { // what was typed ahead is no answer to this question
			return "", err
		}
		a.session.keepAnswer(line, Now().Sub(asked))
		return line, nil
	}
}

// AnswerTime returns how long a person has taken to answer questions, also those of its steps.
func AnswerTime(a *App) time.Duration {
	a.session.mu.Lock()
	defer a.session.mu.Unlock()
	return a.session.asked
}

// AskWhether asks a person whether a statement is true.
func (a *App) AskWhether(ctx context.Context, statement string) (isTrue bool, err error) {
	var answer string
	a.Reporter.Aside(func() { answer, err = a.Ask(ctx, "Is it true that "+message.SafeLine(statement)+"? [yes/no] ") })
	return strings.EqualFold(answer, "yes") || strings.EqualFold(answer, "y"), err
}

// AskSecret is like Ask on the terminal of this process, which does not show the answer.
func (a *App) AskSecret(ctx context.Context, question string) (string, error) {
	terminal := int(os.Stdin.Fd())
	before, err := term.GetState(terminal)
	if err != nil {
		return "", err
	}
	fmt.Fprint(a.Err, question)
	defer fmt.Fprintln(a.Err)

	answer := make(chan []byte, 1)
	go func() {
		secret, _ := term.ReadPassword(terminal) // the caller rejects an empty one
		answer <- secret
	}()
	select {
	case <-ctx.Done():
		_ = term.Restore(terminal, before) // the terminal may be gone
		return "", context.Cause(ctx)
	case secret := <-answer:
		return string(secret), nil
	}
}
