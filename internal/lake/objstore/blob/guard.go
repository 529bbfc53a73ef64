package blob

import (
	"context"
	"errors"
	"fmt"
	"time"
	"uuid"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/internal/sys/delay"
)

// Guard returns b with a check before the first conditional write: none is sent to a store that ignores the condition
// (objstore.ErrOverwrites), since a lake may have moved after its settings were checked.
func Guard(b objstore.Bucket) objstore.Bucket {
	return &guarded{Bucket: b, turn: make(chan struct{}, 1)}
}

type guarded struct {
	middleware.Wrapper

	turn chan struct{} // a lock for kept, for which a caller can stop waiting
	kept bool
}

// PutIfAbsent implements objstore.Bucket.
func (g *guarded) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	if err := g.check(ctx); err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	return g.Bucket.PutIfAbsent(ctx, key, data)
}

// check returns nil if the store honours conditional writes. It probes the store until there is an answer.
func (g *guarded) check(ctx context.Context) error {
	select {
	case g.turn <- struct{}{}:
		defer func() { <-g.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}

	if g.kept {
		return nil
	}
	err := Probe(ctx, g.Bucket, "_sluice_probe-"+uuid.New().String())
	g.kept = err == nil
	return err
}

// probeAttempts is how often Probe sends a request that is throttled, or a conditional write whose answer is lost. MinIO closes the
// connection when it refuses a write, and the client may notice that before it has read the refusal.
const probeAttempts = 3

// Probe checks whether a store honours conditional writes: it writes key twice, and the store must refuse the second
// write. Otherwise the error wraps objstore.ErrOverwrites. It deletes key again, even if ctx ends.
func Probe(ctx context.Context, b objstore.Bucket, key string) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("probe %s: %w", b.URL(), err)
	}
	remove := func() {
		ctx, cancel := withCleanupTime(ctx)
		defer cancel()
		_ = whenAllowed(ctx, func() error { return b.Delete(ctx, key) }) // not every writer may delete
	}

	if err := whenAllowed(ctx, func() error { return b.Put(ctx, key, []byte("probe")) }); err != nil {
		if errors.Is(err, context.Canceled) { // The store may have received it. After a timeout, it would not answer this either.
			remove()
		}
		return fmt.Errorf("probe %s: %w", b.URL(), err)
	}
	defer remove()

	var err error
	for range probeAttempts {
		err = whenAllowed(ctx, func() error { return b.PutIfAbsent(ctx, key, []byte("probe")) })
		if !errors.Is(err, objstore.ErrUnknownOutcome) {
			break
		}
	}

	switch {
	case errors.Is(err, objstore.ErrExists):
		return nil
	case err == nil:
		return fmt.Errorf("%s: %w", b.URL(), objstore.ErrOverwrites)
	}
	return fmt.Errorf("probe %s: %w", b.URL(), err)
}

// whenAllowed sends a request, and repeats it after a pause if the store has throttled it.
func whenAllowed(ctx context.Context, request func() error) error {
	for attempt := 1; ; attempt++ {
		err := request()
		if !throttled(err) || attempt == probeAttempts {
			return err
		}
		if !delay.Sleep(ctx, time.Duration(attempt)*throttlePause) {
			return ctx.Err()
		}
	}
}
