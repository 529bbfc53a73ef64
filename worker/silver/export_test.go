package silver

import (
	"context"
	"time"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/indexcache"
	"sluice.io/sluice/worker/silver/index/keyindex"
	"sluice.io/sluice/worker/silver/table/record"
)

// KeyIndex lets tests damage the key index.
func (m *Merger) KeyIndex() *index.Index { return m.Index }

// Recall runs Idle, waits for the search in bronze that it may have started, and commits the result.
func (m *Merger) Recall(ctx context.Context) error {
	for range 2 { // the first search may have begun during a merge
		if err := m.Idle(ctx); err != nil {
			return err
		}
		m.AwaitSearch()
		if err := m.resolveValues(ctx, false); err != nil {
			return err
		}
		m.recalls.next = time.Time{}
	}

	return nil
}

// Searching reports whether a search in bronze has begun whose result is not used yet.
func (m *Merger) Searching() bool { return m.recalls.search != nil }

// AwaitSearch waits until the search, if any, has a result.
func (m *Merger) AwaitSearch() {
	if m.Searching() {
		<-m.recalls.search.done
	}
}

// Tombstones returns how many removed files the Merger's snapshot remembers.
func (m *Merger) Tombstones() int { return m.Snap.NumTombstones() }

// SetStreamFrom streams files larger than n bytes until the returned function is called.
func SetStreamFrom(n int) func() {
	was := streamFrom
	streamFrom = n
	return func() { streamFrom = was }
}

// SourceText and SourceKey convert between a source table's key and its _cdc_source value.
func SourceText(key string) string { return record.SourceText(key) }
func SourceKey(text string) string { return record.SourceKey(text) }

// Mix simulates the state of a release that merges several source tables of a topic without recording each row's source.
func (m *Merger) Mix() {
	for i := range m.State.Topics {
		m.State.Topics[i].Mixed = true
	}
	m.Unsaved = true
}

// Indexes of any size count as large, and are followed as long as they locate a row.
func init() { indexcache.LargeFrom, indexcache.BuildFactor = 0, 1<<20 }

// Merges go on while an index of any size is loaded.
func init() { keyindex.AwaitedLoad = 0 }

// Abandon ends the Merger like a run that cannot reach the store any more.
func (m *Merger) Abandon() { m.release() }

// HasNoWork reports whether the table exists and is open, and nothing is unwritten or in progress.
func (m *Merger) HasNoWork() bool {
	stored := m.ready && m.Snap != nil && !m.progress.Waits() && !m.Unsaved
	return stored && m.job == nil && !m.Searching() && len(m.Twice) == 0 && !m.Runs.Working()
}
