package access

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// Still returns nil if the credentials that Who has accepted from a caller are still valid, and otherwise a *Refusal.
func (g *Guard) Still(ctx context.Context, c Caller) error {
	switch c.By {
	case "password":
		if !slices.Contains(g.users.current()[c.Name], c.proof) {
			return unknown("the user was removed, or the password was changed", "user "+c.Name)
		}
	case "token":
		if g.tokens.current()[c.proof] != c.Name {
			return unknown("the token was removed", "")
		}
	case "oidc":
		_, err := g.byToken(ctx, c.proof)
		return err
	case "certificate":
		if g.c.Now().After(c.until) {
			return unknown("the client certificate has expired", "")
		}
	}

	return nil
}

// Watch is for streams and sessions. It waits until Still refuses a caller or allowed returns an error, and returns that. It returns
// nil when ctx ends. allowed may be nil.
func (g *Guard) Watch(ctx context.Context, c Caller, allowed func() error) error {
	for sleep(ctx, cmp.Or(g.c.LookAgain, 10*time.Second)) == nil {
		err := g.Still(ctx, c)
		if err == nil && allowed != nil {
			err = allowed()
		}
		if err != nil {
			return err
		}
	}

	return nil
}
