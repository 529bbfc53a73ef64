package delta

import "context"

type preconditionKey struct{}

// WithPrecondition returns a context whose commits call check with the version that they are about to continue, before each attempt.
// An error ends the commit, and nothing is written.
func WithPrecondition(ctx context.Context, check func(base *Snapshot) error) context.Context {
	return context.WithValue(ctx, preconditionKey{}, check)
}

func checkPrecondition(ctx context.Context, base *Snapshot) error {
	if check, ok := ctx.Value(preconditionKey{}).(func(*Snapshot) error); ok {
		return check(base)
	}
	return nil
}
