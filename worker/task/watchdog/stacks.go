package watchdog

import (
	"context"
	"fmt"
	"runtime/pprof"
	"strings"
)

const label = "watchdog"

// Label calls f, and gives its goroutine and all that this one starts a name for Stacks.Of.
func Label(ctx context.Context, name string, f func()) {
	pprof.Do(ctx, pprof.Labels(label, name), func(context.Context) { f() })
}

// Stacks are the stacks of all goroutines at one moment.
type Stacks []string

// TakeStacks returns the current stacks.
func TakeStacks() Stacks {
	var text strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&text, 1) // a Builder returns no error
	return strings.Split(text.String(), "\n\n")
}

// Of returns the stacks of the goroutines that have one of the names.
func (s Stacks) Of(names ...string) string {
	var out []string
	for _, name := range names {
		for _, stack := range s {
			if strings.Contains(stack, fmt.Sprintf("%q:%q", label, name)) {
				out = append(out, stack)
			}
		}
	}
	return strings.Join(out, "\n\n")
}
