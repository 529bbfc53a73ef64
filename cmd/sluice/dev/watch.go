package dev

import (
	"context"
	"errors"
	"time"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/sink/sinktask"
)

// watch converts the worker's measurements to what the view shows.
type watch struct {
	bucket  objstore.Bucket
	topics  []string
	rates   live.Rates
	letters map[string]int64 // by topic
	dead    *delta.Table
	seen    int64 // version of the dead-letter table
}

func newWatch(b objstore.Bucket, topics []string) *watch {
	return &watch{bucket: b, topics: topics, letters: map[string]int64{}, seen: -1}
}

// tables returns a line for each topic, in order. ends are the offsets that the shop has written; the lag is what
// silver lacks of them.
func (w *watch) tables(s sinktask.Stats, ends map[string][]int64, now time.Time) []live.Table {
	out := make([]live.Table, 0, len(w.topics))
	for _, topic := range w.topics {
		v := live.Table{Name: topic, Silver: -1, DeadLetters: w.letters[topic]}
		merged := make([]int64, len(ends[topic]))
		for _, t := range s.Topics {
			if t.Topic != topic {
				continue
			}
			v.Bronze, v.Trouble = t.Rows, t.Trouble
			v.PerSecond = w.rates.Of(topic, t.Appended, now)

			for _, p := range t.Partitions {
				if int(p.Partition) < len(merged) {
					merged[p.Partition] = max(0, p.Merged)
				}
			}
		}

		for p, end := range ends[topic] {
			v.Lag += max(0, end-merged[p])
		}

		for _, t := range s.Tables {
			if len(t.Topics) == 1 && t.Topics[0] == topic {
				v.Silver = t.Rows
				v.P50 = t.P50
				v.P99 = t.P99
				v.LastCommit = t.LastCommit
				if t.Trouble != "" {
					v.Trouble = t.Trouble
				}
			}
		}

		out = append(out, v)
	}

	for _, t := range s.Tasks {
		if t.Trace == "" {
			continue
		}
		for i := range out {
			if out[i].Trouble == "" && (t.Task.Topic == out[i].Name || t.Task.Table == "silver/"+out[i].Name) {
				out[i].Trouble = t.Trace
			}
		}
	}

	return out
}

// lookLetters counts the dead letters by topic if there are new ones.
func (w *watch) lookLetters(ctx context.Context) error {
	if w.dead == nil {
		t, err := delta.Open(ctx, w.bucket, deadletter.Path)
		if errors.Is(err, delta.ErrNotTable) {
			return nil
		}
		if err != nil {
			return err
		}
		w.dead = t
	}

	s, err := w.dead.Snapshot(ctx)
	if err != nil || s.Version == w.seen {
		return err
	}
	o := rows.Options{Columns: []string{"topic"}}
	sc, err := o.Schema(s)
	if err != nil {
		return err
	}

	counts := map[string]int64{}
	for batch, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return err
		}
		for i := range int(batch.Record.NumRows()) {
			counts[columnar.ValueAt(batch.Record.Column(0), sc.Fields[0].Type, i).Str]++
		}
	}

	w.letters, w.seen = counts, s.Version
	return nil
}
