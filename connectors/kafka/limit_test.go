package kafka

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/broker"
)

func numbered(n int) (records []connectors.Record) {
	for i := range n {
		records = append(records, rec("key", strconv.Itoa(i)))
	}
	return records
}

func TestReaderStopsAtItsLimit(t *testing.T) {
	for name, crowded := range map[string]bool{"with room to read ahead": false, "with a budget that is half used": true} {
		t.Run(name, func(t *testing.T) {
			c := dial(t, broker.Start(t))
			w := openWriter(t, c, TopicSpec{Partitions: 1})
			for range 3 {
				if err := flushed(t, w, numbered(4)...); err != nil {
					t.Fatal(err)
				}
			}

			// A new Reader has no limit, so a full budget keeps it from fetching until it has one.
			c.budget.Add(c.budget.Limit())
			r := c.Read(topicOf(t), 0, 0, "")
			defer r.Close()
			r.SetLimit(4)

			held := int64(0)
			if crowded {
				held = c.budget.Limit() / 2
			}
			c.budget.Add(held - c.budget.Limit())

			next := int64(0)
			for _, limit := range []int64{4, 6, 12} {
				r.SetLimit(limit)
				for next < limit {
					b, err := r.Next(context10(t))
					if err != nil || b.Next > limit || b.Records[0].Offset != next || int64(len(b.Records)) != b.Next-next {
						t.Fatalf("from offset %d with the limit %d: %+v, %v", next, limit, b, err)
					}
					next = b.Next
				}

				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
				b, err := r.Next(ctx)
				cancel()
				if !errors.Is(err, context.DeadlineExceeded) || !r.Current() {
					t.Fatalf("at the limit %d: %+v, %v; current: %t", limit, b, err, r.Current())
				}

				r.mu.Lock()
				queued := r.queuedBytes
				r.mu.Unlock()
				if crowded && limit == 4 && queued > 0 {
					t.Errorf("%d bytes beyond the limit take up the budget", queued)
				}
			}
		})
	}
}

func TestWriterKnowsItsEndsUntilSomebodyElseWrites(t *testing.T) {
	c := dial(t, broker.Start(t))
	w := openWriter(t, c, TopicSpec{Partitions: 1})
	other, err := c.Writer(context10(t), "other")
	if err == nil {
		defer other.Close()
		err = other.Open(context10(t), topicOf(t), TopicSpec{})
	}
	if err != nil {
		t.Fatal(err)
	}

	for _, step := range []struct {
		name   string
		writer *Writer
		forget bool
		end    int64
		asked  bool
	}{
		{name: "at first", writer: w, end: 2, asked: true},
		{name: "after its own records", writer: w, end: 4},
		{name: "after records that it cannot know of", writer: other, end: 4},
		{name: "after it has written behind those", writer: w, end: 8, asked: true},
		{name: "after it was told to forget", writer: other, forget: true, end: 10, asked: true},
	} {
		if err := flushed(t, step.writer, numbered(2)...); err != nil {
			t.Fatal(err)
		}
		if step.forget {
			w.ForgetEnds()
		}

		ends, asked, err := w.Ends(context10(t), []string{topicOf(t)})
		if end := ends[topicOf(t)][0].End; err != nil || end != step.end || asked != step.asked {
			t.Errorf("%s: the end is %d, asked is %t, and the error is %v", step.name, end, asked, err)
		}
	}
}
