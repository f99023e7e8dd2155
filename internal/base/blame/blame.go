// Package blame carries who removes records or topics, and why, from a request to the ledger.
package blame

import "context"

// A Cause says who removes records or topics, and why. Both are texts for people.
type Cause struct{ Who, Why string }

type causeKey struct{}

// WithCause returns a context for calls that raise a log start or delete topics. The store notes
// cause in its ledger, in the same transaction.
func WithCause(ctx context.Context, cause Cause) context.Context {
	return context.WithValue(ctx, causeKey{}, cause)
}

// CauseOf returns what WithCause has put into ctx. found is false if there is nothing.
func CauseOf(ctx context.Context) (cause Cause, found bool) {
	cause, found = ctx.Value(causeKey{}).(Cause)
	return cause, found
}
