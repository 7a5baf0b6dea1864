package advice

import "context"

// A Call gives a suggested command the options with which the present call has found its cluster: -c FILE, or flags
// such as --store.
type Call func(Command) Command

type callKey struct{}

// WithCall returns a context in which suggested commands get the options of a call.
func WithCall(ctx context.Context, call Call) context.Context {
	return context.WithValue(ctx, callKey{}, call)
}

// CallOf returns the call of a context. Without one, as in another program, commands stay as they are.
func CallOf(ctx context.Context) Call {
	if call, ok := ctx.Value(callKey{}).(Call); ok {
		return call
	}
	return func(c Command) Command { return c }
}

// Mention returns a command for use in a sentence, with the options of the call. words follow the verb.
func (call Call) Mention(verb string, words ...string) string {
	return call(Command{Verb: verb, Args: words, IsGlobal: len(words) == 0}).String()
}

// Mention is [Call.Mention] for the call of a context.
func Mention(ctx context.Context, verb string, words ...string) string {
	return CallOf(ctx).Mention(verb, words...)
}
