package health

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/source/pipe"
)

const (
	// examinedPerRound and examinedAtOnce limit the tasks whose tables are read.
	examinedPerRound = 256
	examinedAtOnce   = 8
	// suspectFraction is the part of Options.StallAfter after which the table of a task is examined. It is long enough for a task to start or
	// to move.
	suspectFraction = 3
	// peekFraction is the part of Options.StallAfter for which the offsets that wait for a task are fetched.
	peekFraction = 10
)

// stored is what the lake has shown of a task.
type stored struct {
	reading  *reading // nil until the tables have been read
	err      error    // of the last examination
	examined time.Time

	awaited   awaited
	confirmed bool // the last two examinations have found the same input waiting
}

// needsExamination reports whether the lake must be asked about the task.
func (w *watch) needsExamination(now time.Time, suspectAfter time.Duration) bool {
	switch {
	case w.stage == nil:
		return false
	case w.resting:
		if w.stage.Kind == lineage.GoldClaim || w.ends == nil { // there is no lag to measure
			return false
		}
		lag, _ := w.storedLag()
		return lag != 0 && now.Sub(w.stored.examined) >= suspectAfter
	case w.running && w.awaitsCommit && class.Costs(w.stage.Lake):
		// Such a task is a little overdue in every commit interval, and each node would list its table, outside of commit.cost.limit. So the
		// examinations begin only shortly before a verdict is due.
		return w.overdue(now) >= suspectFraction*suspectAfter-suspectAfter/2
	case w.running:
		return w.overdue(now) >= suspectAfter
	}

	return !w.stored.examined.IsZero() || now.Sub(w.since) >= suspectAfter
}

// examineDue examines the tasks that need it, as far as the limits of a round allow.
func (ob *Observer) examineDue(ctx context.Context, now time.Time) error {
	var due []*watch
	for _, w := range ob.watches {
		if w.needsExamination(now, ob.o.StallAfter/suspectFraction) {
			due = append(due, w)
		}
	}

	// The tasks of a topic follow each other, so that they share the reading of its bronze table.
	slices.SortFunc(due, func(a, b *watch) int {
		return cmp.Or(a.stored.examined.Compare(b.stored.examined), strings.Compare(firstInput(a.stage), firstInput(b.stage)))
	})
	ctx, cancel := context.WithTimeout(ctx, lakeTimeout)
	defer cancel()

	began := time.Now()
	tables := &openTables{recent: ob.o.Recent}
	g := guard.New()
	g.SetLimit(examinedAtOnce)

	for _, w := range due[:min(len(due), examinedPerRound)] {
		g.Go(func() error {
			if time.Since(began) < examineFor { // otherwise it waits for the next round, and does not fail for lack of time
				ob.examine(ctx, w, tables, now)
			}
			return nil
		})
	}

	return g.Wait()
}

// lakesDown reports for each lake whether all of a round's examinations have failed. If it hangs, the round has time for only a few tasks.
func (ob *Observer) lakesDown(now time.Time) map[string]bool {
	isDown := map[string]bool{}
	for _, w := range ob.watches {
		if w.stored.examined.Equal(now) {
			allFailed, hasOthers := isDown[w.stage.Lake]
			isDown[w.stage.Lake] = w.stored.err != nil && (allFailed || !hasOthers)
		}
	}
	return isDown
}

// firstInput returns the first table that a stage reads, or for bronze its own.
func firstInput(s *class.Stage) string {
	if len(s.Tables) == 0 {
		return s.Path
	}
	return s.Tables[0]
}

// examine reads the progress of a task from its table, and notes whether it has advanced.
func (ob *Observer) examine(ctx context.Context, w *watch, tables *openTables, now time.Time) {
	s := &w.stored
	s.examined = now
	s.confirmed = false
	failedBefore := s.err != nil
	s.err = guard.Do(func() error { return ob.refresh(ctx, w, tables) })
	if s.err != nil {
		if !failedBefore && !errors.Is(s.err, context.Canceled) {
			ob.o.Logger.Warn("cannot read the progress of a task from the lake, so its lag is unknown", "task", w.status.ID.String(), "error", s.err)
		}
		return
	}

	if w.resting || (w.stage.Kind == lineage.BronzeClaim && w.ends == nil) {
		return
	}
	if len(s.awaited) > 0 && w.stage.Kind == lineage.BronzeClaim {
		ob.skipEmptyOffsets(ctx, w)
	}

	waiting := w.storedWaiting()
	switch {
	case len(waiting) == 0:
		s.awaited = nil
		w.since = now
	case len(s.awaited) == 0: // the next examination shows whether it advances
		s.awaited = waiting
	case s.awaited.advance(waiting):
		w.since = now
	default:
		s.confirmed = true
	}
}

// refresh reads the tables of a task, unless they are unchanged.
func (ob *Observer) refresh(ctx context.Context, w *watch, tables *openTables) error {
	lake, err := ob.o.Lake(ctx, w.stage.Lake)
	if err != nil {
		return err
	}
	if r := w.stored.reading; r != nil {
		if outdated, err := r.outdated(ctx, lake, w.resting); err != nil || !outdated {
			return err
		}
	}

	w.stored.reading, err = read(ctx, lake, tables, w.stage)
	return err
}

// storedWaiting returns the positions that the table has reached in those of its inputs that have more.
func (w *watch) storedWaiting() map[string]int64 {
	r, waiting := w.stored.reading, map[string]int64{}
	if w.stage.Kind != lineage.BronzeClaim {
		if r.behind { // a table that works through a backlog commits many times before it records a position
			waiting[w.stage.Path] = r.versions[r.progressIn]
		}
		return waiting
	}

	for p, offsets := range w.ends {
		if r.from(p, offsets) < offsets.End {
			waiting[strconv.Itoa(int(p.id))] = r.next[p]
		}
	}
	return waiting
}

// skipEmptyOffsets moves the reading of a bronze table past transaction markers and aborted records, for which bronze makes no commit.
func (ob *Observer) skipEmptyOffsets(ctx context.Context, w *watch) {
	// A task that is known to be stalled may have stopped at a record that no node can handle.
	if w.stage.Topics[0].ID == pipe.TopicID || w.status.Health() >= cluster.HealthStalled {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ob.o.StallAfter/peekFraction)
	defer cancel()

	client, err := ob.o.Kafka(ctx, w.stage.Sink.ConsumerOverride)
	if err != nil {
		return // the offsets count as records
	}

	r := w.stored.reading
	for p, offsets := range w.ends {
		from := r.from(p, offsets)
		was, stands := w.stored.awaited[strconv.Itoa(int(p.id))]
		if from >= offsets.End || r.hasRecords[p] || !stands || was != r.next[p] {
			continue
		}

		next, found := nextRecord(ctx, client, p, from, offsets.End)
		r.hasRecords[p] = found
		if !found && next > from {
			r.next[p] = next
		}
	}
}

// nextRecord looks for a record in a range of offsets. If it finds none, next is the offset up to which there is none.
func nextRecord(ctx context.Context, client *kafka.Client, p partition, from, to int64) (next int64, found bool) {
	reader := client.Read(p.topic, p.id, from, "")
	defer reader.Close()

	for from < to {
		b, err := reader.Next(ctx)
		if err != nil {
			return from, ctx.Err() == nil // what cannot be read waits, too
		}
		if len(b.Records) > 0 {
			return from, true
		}
		from = b.Next
	}

	return from, false
}
