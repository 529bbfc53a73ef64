package gapcheck

import (
	"context"
	"regexp"
	"time"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
)

// AfterLetters returns a Search for a snapshot that began after some dead letters of one topic, of which there is at least one. For silver,
// they are a gap that ends with the last letter of each partition.
func AfterLetters(ctx context.Context, table *delta.Snapshot, dec connectors.Decoder, open deadletter.Set, o Options) (*Search, error) {
	topic := open.Topics()[0]
	found := letterScan{open: open, last: map[int32]place{}, seen: deadletter.Set{}}
	pick := bronze.PickOptions{
		Topic: topic,
		Want: func(partition int32, offset int64) bool {
			return open.Has(apitypes.RecordPlace{Topic: topic, Partition: partition, Offset: offset}) ||
				open.Has(apitypes.RecordPlace{Topic: topic, Partition: partition, Offset: offset + 1})
		},
	}

	pick.From, pick.To = open.Span()
	pick.From = max(pick.From-1, 0)

	for picked, err := range bronze.Pick(ctx, table, dec, pick) {
		if err != nil {
			return nil, err
		}
		for i := range picked.Changes {
			found.addChange(&picked.Changes[i])
		}
		for _, l := range picked.Letters {
			found.add(l.Record, mayBeSnapshotRow(l.Record))
		}
	}

	for p := range open.Without(found.seen).Places() { // bronze has lost or expired them, so nothing is known about them
		found.add(&connectors.Record{Topic: topic, Partition: p.Partition, Offset: p.Offset, TimestampMs: time.Now().UnixMilli()}, true)
	}
	return found.search(topic, o), nil
}

// letterScan is what the records of dead letters, and those just before them, show.
type letterScan struct {
	open, seen   deadletter.Set
	last         map[int32]place // by partition
	amidSnapshot bool
}

func (s *letterScan) search(topic string, o Options) *Search {
	var gaps []bronze.Gap
	for _, at := range s.last {
		gaps = append(gaps, bronze.Gap{Topic: topic, Partition: at.partition, End: at.offset + 1, FoundMs: at.ms})
	}

	search := New(gaps, o)
	search.amidSnapshot = s.amidSnapshot
	if !s.amidSnapshot {
		search.boundaries = s.last
	}
	return search
}

func (s *letterScan) addChange(c *connectors.Change) {
	if c.Kind == connectors.Control { // this is also what remains of a record that was refused
		return
	}
	inSnapshot := c.Snapshot.InitialSnapshot()
	if s.open.Has(deadletter.PlaceOf(c.Record)) {
		s.add(c.Record, inSnapshot)
	} else if inSnapshot && c.Snapshot != connectors.SnapshotLast && c.Snapshot != connectors.SnapshotLastInCollection {
		s.amidSnapshot = true
	}
}

func (s *letterScan) add(r *connectors.Record, inSnapshot bool) {
	s.amidSnapshot = s.amidSnapshot || inSnapshot
	s.seen.Add(deadletter.PlaceOf(r))
	if last, ok := s.last[r.Partition]; !ok || last.offset < r.Offset {
		s.last[r.Partition] = placeOf(r)
	}
}

var readOperation = regexp.MustCompile(`op"\s*:\s*"r"`)

// mayBeSnapshotRow reports whether a record that cannot be decoded may be a row of a snapshot. Only text can show that it is not.
func mayBeSnapshotRow(r *connectors.Record) bool {
	binary := (len(r.Value) > 0 && r.Value[0] < '\t') || !utf8.Valid(r.Value)
	return r.Offset == 0 || binary || readOperation.Match(r.Value)
}
