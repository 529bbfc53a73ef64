package sinktask

import (
	"context"

	"sluice.io/sluice/internal/lake/objstore/middleware"
)

// phases of a silver commit at which Options.Crash is called.
const (
	phaseSilverBeforeUpload = "silver-before-upload"
	phaseSilverBeforeCommit = "silver-before-commit"
	PhaseSilverAfterCommit  = "silver-after-commit"
)

// crashBefore is a middleware.Layer that calls the hook of the kill test before each write of silver. It is used only if there is a hook.
func (r *Runner) crashBefore(_ context.Context, request middleware.Request, next func() error) error {
	if _, _, inLog := request.InLog(); inLog && request.Op == middleware.PutIfAbsent {
		r.Options.Crash(phaseSilverBeforeCommit)
	} else if request.IsDataFile() {
		r.Options.Crash(phaseSilverBeforeUpload)
	}
	return next()
}
