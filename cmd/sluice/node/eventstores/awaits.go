package eventstores

import (
	"context"
	"errors"
	"strings"
	"time"

	"sluice.io/sluice/api/events"
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/progress"
)

// Waits returns a wait for each table that may be changed by the request whose last event is at a position.
func (s *Stores) Waits(ctx context.Context, at events.Place) (waits []apitypes.OwnWrite, err error) {
	cfg, err := s.find(ctx, at.Store)
	if err != nil {
		return nil, err
	}
	if cfg.LakeURL != s.o.LakeURL { // no table that this node answers for
		return nil, nil
	}

	written, err := s.writtenWith(ctx, cfg, at)
	if len(written) == 0 {
		return nil, err
	}

	c, err := s.o.Cluster.Connector(cfg.Name)
	if err != nil {
		return nil, err
	}
	sink, err := cfg.Sink(c.Config, "", s.o.Defaults)
	if err != nil {
		return nil, err
	}

	add := func(path string, has func(context.Context) (bool, error)) {
		await := func(ctx context.Context) error { return awaitTable(ctx, path, at, longestWait(c, sink), has) }
		waits = append(waits, apitypes.OwnWrite{Path: path, Await: await})
	}

	source := config.ResolvePath(sink.BronzePath, cfg.Topic, nil, cfg.Name)
	for _, path := range []string{source, cfg.Path} {
		add(path, func(ctx context.Context) (bool, error) { return s.appended(ctx, cfg, at, path) })
	}

	for name, sign := range signsOf(cfg.Model, written) {
		for _, template := range cfg.ReadModels() {
			pathOf := func(name string) string {
				return config.ResolvePath(template, cfg.Topic, &connectors.Source{Table: name}, cfg.Name)
			}
			place := events.Place{Partition: at.Partition, Offset: sign.offset}
			var known arrival
			add(pathOf(name), func(ctx context.Context) (bool, error) {
				return s.merged(ctx, cfg, place, source, pathOf(sign.table), template, &known)
			})
		}
	}

	return waits, nil
}

// sign is the merge of an event into a table, which shows that a read model is up to date.
type sign struct {
	table  string
	offset int64
}

// signsOf returns the sign for each read model that some events may change. A table only commits if its rows change. So a view in which
// the last event sets no row has the table of that event's aggregate as its sign, which is merged after all views.
func signsOf(model *eventmodel.Model, written []events.Placed) map[string]sign {
	signs := map[string]sign{}
	for _, e := range written {
		signs[e.AggregateType] = sign{e.AggregateType, e.Offset}
	}

	last := written[len(written)-1]
	for _, view := range model.Views() {
		signs[view] = signs[last.AggregateType]
	}

	if effect, err := model.Effect(last.Event); err == nil {
		for _, change := range effect.Views {
			if !change.Delete {
				signs[change.View] = sign{change.View, last.Offset}
			}
		}
	}

	return signs
}

// writtenWith returns the event at a position, after the events that were written in the same batch, and so have the same timestamp.
// One request may have changed aggregates of several types. The result is empty if there is no event at the position.
func (s *Stores) writtenWith(ctx context.Context, cfg *config.EventStore, at events.Place) (written []events.Placed, err error) {
	noEvent := ask.Faultf(ask.Invalid, "event store %s has no event at %s", cfg.Name, events.Position(at.Store, at.Partition, at.Offset))
	if at.Partition >= cfg.Partitions {
		return nil, noEvent
	}

	cl, err := s.o.Kafka(ctx, cfg.Kafka)
	if err != nil {
		return nil, err
	}

	ends, err := cl.Offsets(ctx, cfg.Topic, at.Partition)
	if err != nil {
		return nil, err
	}
	if at.Offset >= ends[at.Partition].End {
		return nil, noEvent
	}

	var timestamp int64
	collect := func(records []connectors.Record) error {
		for i := range records {
			r := &records[i]
			isEvent := r.Key != nil && kafka.Valid(r)
			if !isEvent || r.TimestampMs != timestamp {
				written, timestamp = nil, r.TimestampMs
			}
			if !isEvent {
				continue
			}

			e, err := eventmodel.Decode(r.Value)
			if err != nil {
				return err
			}
			written = append(written, events.Placed{Partition: r.Partition, Offset: r.Offset, Event: e})
		}

		return nil
	}

	for _, count := range []int64{16, 512, 8192} { // A batch has less than a MiB, and so fewer events than the last number.
		written = nil
		if err := cl.Scan(ctx, cfg.Topic, at.Partition, max(at.Offset+1-count, ends[at.Partition].Start), at.Offset+1, collect); err != nil {
			return nil, err
		}
		if int64(len(written)) < count {
			break
		}
	}

	return written, nil
}

// longestWait returns the time after which a table that lacks an event is not just waiting for its next commit.
func longestWait(c cluster.Connector, sink *config.Sink) time.Duration {
	const (
		// paused is the time for commits that had begun.
		paused = 10 * time.Second
		// work is the time for the merges, and for the event table's own interval.
		work = 30 * time.Second
		// costLimited is more than a request may take. Only the tasks know the interval that results from a cost limit.
		costLimited = time.Hour
	)

	isLocal := strings.HasPrefix(sink.LakeURL, "file:") || !strings.Contains(sink.LakeURL, "://")
	switch {
	case c.Target != cluster.TargetRunning:
		return paused
	case sink.CommitCostLimit > 0 && !isLocal:
		return costLimited
	}
	return 2*sink.CommitInterval + work
}

// awaitTable waits until a table has the event at a position. It leaves the query a twentieth of the request's time.
func awaitTable(ctx context.Context, path string, at events.Place, limit time.Duration, has func(context.Context) (bool, error)) error {
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/20*19)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	for began := time.Now(); ; {
		there, err := has(ctx)
		if there || (err != nil && !errors.Is(err, delta.ErrNotTable) && ctx.Err() == nil) {
			return err
		}

		// Each poll is a request to the lake, so a long wait makes them less often.
		if !delay.Sleep(ctx, min(50*time.Millisecond+time.Since(began)/10, 2*time.Second)) {
			return ask.Faultf(ask.Unavailable, "%s does not have the event at %s yet: try again", path, events.Position(at.Store, at.Partition,
				at.Offset))
		}
	}
}

// appended reports whether the bronze table or the event table has an event.
func (s *Stores) appended(ctx context.Context, cfg *config.EventStore, at events.Place, path string) (bool, error) {
	now, err := s.newest(ctx, path)
	if err != nil {
		return false, err
	}
	return bronze.Offsets(now, cfg.Name, cfg.Topic)[at.Partition] > at.Offset, nil
}

func (s *Stores) newest(ctx context.Context, path string) (*delta.Snapshot, error) {
	t, err := s.tables.Table(ctx, []string{path})
	if err != nil {
		return nil, err
	}
	return t.Snapshot(ctx)
}

// arrival narrows down the version of bronze that has added an event, since reading an older version costs a listing of the log.
type arrival struct {
	earliest, latest int64
	isThere          bool // latest is known
}

// merged reports whether a read model has an event, which reaches it through the bronze table source. template is the path of the task
// that merges it. known is what the earlier calls have found out.
func (s *Stores) merged(ctx context.Context, cfg *config.EventStore, at events.Place, source, path, template string,
	known *arrival) (bool, error) {
	if !known.isThere {
		newest, err := s.newest(ctx, source)
		if err != nil {
			return false, err
		}
		if bronze.Offsets(newest, cfg.Name, cfg.Topic)[at.Partition] <= at.Offset {
			known.earliest = newest.Version + 1
			return false, nil
		}
		known.latest, known.isThere = newest.Version, true
	}

	now, err := s.newest(ctx, path)
	if err != nil {
		return false, err
	}
	upto := silver.Merged(now, cfg.Name, source)
	if upto < known.earliest || upto >= known.latest {
		return upto >= known.latest, nil
	}

	from, err := s.tables.Table(ctx, []string{source})
	if err != nil {
		return false, err
	}

	then, err := from.SnapshotAt(ctx, upto)
	if errors.Is(err, delta.ErrVersionNotFound) {
		offsets, err := offsetsAfterExpiry(ctx, cfg, from, template)
		return offsets[at.Partition] > at.Offset, err
	}
	if err != nil {
		return false, err
	}

	known.earliest = upto + 1 // A further call only follows if this version lacks the event.
	return bronze.Offsets(then, cfg.Name, cfg.Topic)[at.Partition] > at.Offset, nil
}

// offsetsAfterExpiry returns the offsets below which a read model has all its events, if the last version of bronze that it has merged has
// expired. The table may be behind, or may simply have received no event since. The progress of its task tells which.
func offsetsAfterExpiry(ctx context.Context, cfg *config.EventStore, source *delta.Table, template string) (map[int32]int64, error) {
	newest, err := source.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	task := progress.OfTask(newest, cfg.Name, template)
	return bronze.OffsetsAt(ctx, source, task.At(source.Path()), cfg.Name, cfg.Topic, task.Offsets(source.Path(), cfg.Topic))
}
