package wiring

import "context"

// SuggestMissingKey adds the key to the restores that are suggested from now on, if the flags lack it.
func SuggestMissingKey(ctx context.Context, t *Target) {
	if flag, isMissing := t.FindMissingKey(ctx); isMissing {
		t.SuggestKey(flag)
	}
}
