package delta

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
)

// putKind is the result of an attempt to create a version.
type putKind uint8

const (
	putDone    putKind = iota // the version is ours
	putLost                   // the version belongs to another commit
	putFailed                 // nothing was written
	putUnknown                // not known (D3)
)

// putResult is the outcome of put.
type putResult struct {
	kind   putKind
	winner *Actions // of putLost
	err    error
}

// putTries limits the attempts to write and read one version.
const putTries = 6

// put creates a version from data, whose commitInfo contains txnID. Repeating a write is safe with the same version and
// the same bytes: whichever attempt succeeds, the txnId identifies it as ours.
//
// After an attempt of unknown outcome put reads the version, and the caller must not try another version before this
// one is known to be taken (D3). For example, a request for version 6 times out but arrives later. A writer that went on to version 7
// would store the same rows twice.
func (t *Table) put(ctx context.Context, version int64, data []byte, txnID string) putResult {
	key := t.key(logDir + versionName(version) + ".json")
	unknown := false // an attempt may still take effect
	var lastErr error
	for try := range putTries {
		if try > 0 {
			if err := pause(ctx, try); err != nil {
				break
			}
		}

		err := t.bucket.PutIfAbsent(ctx, key, data)
		switch {
		case err == nil:
			return putResult{kind: putDone}
		case errors.Is(err, objstore.ErrUnknownOutcome), errors.Is(err, objstore.ErrExists):
			unknown = unknown || errors.Is(err, objstore.ErrUnknownOutcome)
			lastErr = err
			result, known := t.readBack(ctx, version, txnID)
			if known {
				return result
			}
			if result.err != nil {
				lastErr = errors.Join(err, result.err)
			}

			// The version exists but cannot be read, so all we can do is read it again.
			unknown = unknown || errors.Is(err, objstore.ErrExists)
		case errors.Is(err, objstore.ErrPermission), errors.Is(err, objstore.ErrOverwrites):
			if !unknown {
				return putResult{kind: putFailed, err: err}
			}
			return putResult{kind: putUnknown, err: err}
		default:
			lastErr = err
		}

		if ctx.Err() != nil {
			break
		}
	}

	if lastErr == nil {
		lastErr = ctx.Err()
	}
	if unknown {
		return putResult{kind: putUnknown, err: fmt.Errorf("%w: %w", objstore.ErrUnknownOutcome, lastErr)}
	}
	return putResult{kind: putFailed, err: lastErr}
}

// readBack finds out who created a version. known is false if it does not exist or cannot be read.
func (t *Table) readBack(ctx context.Context, version int64, txnID string) (putResult, bool) {
	var p parser
	a, err := t.readCommit(ctx, &p, version)
	if errors.Is(err, objstore.ErrNotFound) {
		return putResult{}, false
	}
	if err != nil {
		return putResult{err: err}, false
	}

	if a.CommitInfo != nil && a.CommitInfo.TxnID == txnID {
		return putResult{kind: putDone}, true
	}
	t.remember(version, a)
	return putResult{kind: putLost, winner: a}, true
}

// pause waits longer after every attempt, with jitter.
func pause(ctx context.Context, try int) error {
	d := 10 * time.Millisecond << min(try, 7)
	if !delay.Sleep(ctx, d/2+rand.N(d/2)) {
		return ctx.Err()
	}
	return nil
}
