package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"sluice.io/sluice/internal/lake/delta"
)

// oldestVersion is the version back to which time travel reaches, or the reason why it is unknown.
type oldestVersion struct {
	Version   *int64    `json:"version,omitempty"`
	Committed time.Time `json:"committed,omitzero"`
	Problem   string    `json:"problem,omitempty"`
}

// findOldestVersion does not fail, so that one version of a table can be described although others are damaged.
func findOldestVersion(ctx context.Context, t *delta.Table) oldestVersion {
	version, committed, err := t.OldestReadable(ctx)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return oldestVersion{Problem: "the search took too long"}
	case err != nil:
		return oldestVersion{Problem: err.Error()}
	}
	return oldestVersion{Version: &version, Committed: committed.UTC()}
}

func (o oldestVersion) text() string {
	switch {
	case o.Version == nil:
		return "unknown: " + o.Problem
	case o.Committed.IsZero():
		return strconv.FormatInt(*o.Version, 10)
	}
	return fmt.Sprintf("%d, committed %s", *o.Version, timeText(o.Committed))
}
