package cli

import (
	"context"
	"fmt"
	"strings"
)

// AskName asks a person to type the name of the cluster, and reports whether the answer was right. It asks again after
// a typing mistake, but not after an empty line or a no.
func (a *App) AskName(ctx context.Context, cluster string) (bool, error) {
	return a.AskNameOrShow(ctx, cluster, "", nil)
}

// AskNameOrShow is [App.AskName] with a further answer, which calls show and asks again. what names the things that
// show prints. If show is nil, there is no such answer.
func (a *App) AskNameOrShow(ctx context.Context, cluster, what string, show func() error) (bool, error) {
	const showWord = "show"
	tries := 3
	if show != nil {
		tries++
	}

	for range tries {
		question := fmt.Sprintf("Type the cluster's name, %q, to continue: ", cluster)
		if show != nil {
			question = fmt.Sprintf("To see %s first, type %q.\n%s", what, showWord, question)
		}

		answer, err := a.Ask(ctx, question)
		switch {
		case err != nil:
			return false, err
		case answer == cluster:
			return true, nil
		case answer == "", strings.EqualFold(answer, "n"), strings.EqualFold(answer, "no"):
			return false, nil
		case show != nil && strings.EqualFold(answer, showWord):
			if err := show(); err != nil {
				return false, err
			}
			show = nil // it has no more to show
		default:
			a.PrintNote("%q is not the name of the cluster.", answer)
		}
	}
	return false, nil
}
