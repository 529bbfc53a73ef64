//go:build !crashhooks

package cli

import "context"

// crashHook returns nil: only a binary that is built with the tag crashhooks can be told to end in a commit.
func crashHook([]string) (func(phase string), error) { return nil, nil }

// withTestLimits returns ctx, for the same reason.
func withTestLimits(ctx context.Context, _ []string) context.Context { return ctx }
