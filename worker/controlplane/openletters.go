package controlplane

import (
	"context"
	"time"

	"sluice.io/sluice/internal/cluster"
)

// KnownOpenLetters returns the number of a connector's open letters as Run has last read them, so it costs no request. ok is false if the
// connector keeps no dead letters, or if its lake cannot be opened.
func (d *DeadLetters) KnownOpenLetters(ctx context.Context, c cluster.Connector) (open int64, ok bool) {
	index, _, err := d.index(ctx, c)
	if err != nil {
		return 0, false
	}
	return index.Known(c.Name).Open.Len(), true
}

// OpenLetters is KnownOpenLetters, but reads the newest letters first.
func (d *DeadLetters) OpenLetters(ctx context.Context, c cluster.Connector) int64 {
	index, _, err := d.index(ctx, c)
	if err != nil {
		return 0
	}

	letters, _ := index.Read(ctx, c.Name, time.Now()) // With an error, it returns those that are known.
	return letters.Open.Len()
}
