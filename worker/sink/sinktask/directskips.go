package sinktask

import (
	"context"
	"sync"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/worker/deadletter"
)

// skippedRecords recognizes the records of one topic whose dead letters are dismissed. It is safe for concurrent use.
type skippedRecords struct {
	lake      objstore.Bucket
	connector string

	mu    sync.Mutex
	of    *deadletter.Letters
	known map[recordIdentity]bool
}

// recordIdentity is the position of a change in the database's log. A row that is copied again has another position, so it is known by
// its key instead.
type recordIdentity struct{ position, key string }

func identityOf(r *connectors.Record) recordIdentity {
	for _, h := range r.Headers {
		if h.Key != logpos.HeaderPosition {
			continue
		}
		if _, _, ordinal, _ := logpos.Parse(string(h.Value)); ordinal > 0 {
			return recordIdentity{position: string(h.Value)}
		}
	}
	return recordIdentity{key: string(r.Key)}
}

// has reports whether a record is that of one of the dismissed letters in l.
func (s *skippedRecords) has(ctx context.Context, l *deadletter.Letters, r *connectors.Record) (bool, error) {
	dismissed := l.Dismissed.Of(r.Topic)
	if dismissed.Len() == 0 {
		return false, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.of != l {
		known := map[recordIdentity]bool{}
		from, to := dismissed.Span()
		err := deadletter.EachRecord(ctx, s.lake, from, to, func(connector string, stored *connectors.Record) {
			if connector == s.connector && dismissed.Has(deadletter.PlaceOf(stored)) {
				known[identityOf(stored)] = true
			}
		})
		if err != nil {
			return false, err
		}
		s.of, s.known = l, known
	}

	return s.known[identityOf(r)], nil
}
