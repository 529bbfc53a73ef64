package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	// defaultRetryTimeout is how long a schema that the registry does not have is requested again before its record is a
	// dead letter. A replica of the registry may lag, or still be loading.
	defaultRetryTimeout = 10 * time.Second
	// A source is patient in vain for maxWaits ids in a row, and then for one in each waitEvery: a topic of bytes that
	// only look framed has another id in each record.
	maxWaits  = 3
	waitEvery = time.Minute
	// missHolds is the least time for which a miss also answers for the next records with that id.
	missHolds = 100 * time.Millisecond
	// maxAnswers limits the number of answers that a client or a source keeps.
	maxAnswers = 10000
)

// source is a registry as one decoder sees it. It takes only answers that are newer than itself, so a task that starts
// again asks again: a registry that was reset gives old ids to other schemas. It is safe for concurrent use.
type source struct {
	c     *client
	since time.Time

	mu    sync.Mutex
	known map[serde.Ref]*result
	// rested is when all the patience that was spent in vain is back.
	rested time.Time
}

// result is the final answer for a schema.
type result struct {
	doc     serde.Document
	missing error
	// A miss holds for some time from its first use, so that the record which waited for it always gets it.
	holds time.Duration
	until time.Time
}

func newSource(c *client) *source {
	return &source{c: c, since: time.Now(), known: map[serde.Ref]*result{}}
}

// Schema implements serde.Source.
func (s *source) Schema(ref serde.Ref) (serde.Document, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	r := s.known[ref]
	switch {
	case r == nil:
		return serde.Document{}, &awaited{s: s, ref: ref, retryMiss: time.Until(s.rested) <= (maxWaits-1)*waitEvery}
	case r.missing == nil:
		return r.doc, nil
	case r.until.IsZero():
		r.until = time.Now().Add(r.holds)
	case time.Now().After(r.until):
		return serde.Document{}, &awaited{s: s, ref: ref}
	}

	return serde.Document{}, r.missing
}

// keep stores a final answer. inVain reports whether patience was spent on it without success.
func (s *source) keep(ref serde.Ref, r *result, inVain bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.known) >= maxAnswers {
		clear(s.known)
	}
	s.known[ref] = r
	if inVain {
		s.rested = time.Now().Add(max(time.Until(s.rested), 0) + waitEvery)
	}
}

// awaited is the error for a record whose schema has not been loaded yet.
type awaited struct {
	s         *source
	ref       serde.Ref
	retryMiss bool // a miss is tried again
}

// Error implements error.
func (a *awaited) Error() string { return a.ref.String() + " has not been requested yet" }

// Await implements connectors.Awaited. It asks until it gets the schema, or the registry has said for long enough that
// it has none. For a caller whose deadline leaves no time for that, once is enough.
func (a *awaited) Await(ctx context.Context, say func(string)) error {
	defer say("")

	c := a.s.c
	deadline, limited := ctx.Deadline()
	retryMiss := a.retryMiss && (!limited || time.Until(deadline) > c.retryTimeout)

	var missedSince time.Time
	for pause := 250 * time.Millisecond; ; pause = delay.Double(pause, 10*time.Second) {
		began := time.Now()
		doc, err := c.schema(ctx, a.ref, a.s.since, say)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil {
			a.s.keep(a.ref, &result{doc: doc}, false)
			return nil
		}

		if none, ok := errors.AsType[*missing](err); ok {
			if missedSince.IsZero() {
				missedSince = began
			}
			if again := retryMiss && !none.lasting; !again || time.Since(missedSince) >= c.retryTimeout {
				// Asking takes a fifth of the time at most, however many records have this id.
				a.s.keep(a.ref, &result{missing: doesNotExist(a.ref, err), holds: max(missHolds, 4*time.Since(began))}, again)
				return nil
			}

			pause = min(pause, c.retryTimeout/10)
			c.tryNextURL()
		} else {
			missedSince = time.Time{}
		}

		say(fmt.Sprintf("waiting for %s: %v", a.ref, err))
		if !delay.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

func doesNotExist(ref serde.Ref, err error) error {
	return &connectors.DecodeError{
		Class:  connectors.ClassUnknown,
		Err:    err,
		Reason: ref.String() + " " + phrase.NotInRegistry + ". Once it does, the record is retried",
	}
}
