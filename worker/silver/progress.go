package silver

import (
	"context"
	"fmt"
)

// Progress returns the last bronze version that was merged under a progress key, -1 for none.
func (m *Merger) Progress(progressKey string) int64 { return m.progress.At(progressKey) }

// Durable is like Progress, but counts only committed progress. A new owner resumes from there.
func (m *Merger) Durable(progressKey string) int64 { return m.progress.DurableAt(progressKey) }

// Follow binds a progress key to a bronze table, given its id, the numbers of its Kafka topics, and its newest version. If
// that is a different table from the one merged so far, or an older copy, Progress is reset so that all its versions are merged. Existing
// rows stay and repeated events change nothing. Events from a different topic are newer than every row, whatever their offsets.
func (m *Merger) Follow(ctx context.Context, progressKey, table string, topics []int64, newest int64) error {
	if !m.ready {
		if err := m.load(ctx); err != nil {
			return fmt.Errorf("open silver table %s: %w", m.options.Path, err)
		}
	}

	m.inspect(ctx)
	m.report()
	at, another := m.progress.At(progressKey), m.progress.OtherTopics(progressKey, topics)
	if !m.progress.Bind(progressKey, table, topics, newest) {
		return nil // any update is stored with the next commit
	}

	m.Log.Warn("the bronze table differs from the one that was merged; merging all of it",
		"bronze", progressKey, "merged", at, "newest", newest)
	if another {
		for name := range m.State.Lineages.Sources {
			m.State.Lineages.Raise(name)
		}
		m.Unsaved = true
	}

	if err := m.Flush(ctx); err != nil {
		return fmt.Errorf("start %s over: %w", m.options.Path, err)
	}
	return nil
}
