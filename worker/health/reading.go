package health

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"golang.org/x/sync/singleflight"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/progress"
)

// reading is the progress of a stage as its tables record it.
type reading struct {
	// versions has the tables that were read, by path. It is -1 for one that does not exist.
	versions map[string]int64
	// progressIn is the table that stores the progress.
	progressIn string
	// next has the offsets in Kafka below which the table shows all records.
	next map[partition]int64
	// bronze has the version of a reader's table by its Delta ID.
	bronze map[string]int64
	// behind reports that the tables that the stage reads have something that its own table lacks.
	behind bool
	// hasFormerTopic reports that the offsets of a reader's table are those of an earlier topic with the same name.
	hasFormerTopic bool
	// hasRecords has the partitions in which a record is known to follow next.
	hasRecords map[partition]bool
}

// from returns the first offset of a partition that a bronze table can still get.
func (r *reading) from(p partition, offsets kafka.Offsets) int64 {
	return max(r.next[p], offsets.Start)
}

// offsets returns next in the form of watchdog.Progress.Reached, for a reading of one topic.
func (r *reading) offsets() map[string]int64 {
	offsets := map[string]int64{}
	for p, next := range r.next {
		offsets[strconv.Itoa(int(p.id))] = next
	}
	return offsets
}

// outdated reports whether a table has a newer version. If onlyProgress is set, the inputs do not matter.
func (r *reading) outdated(ctx context.Context, lake objstore.Bucket, onlyProgress bool) (bool, error) {
	for path, version := range r.versions {
		if onlyProgress && path != r.progressIn {
			continue
		}
		_, err := lake.Stat(ctx, fmt.Sprintf("%s/_delta_log/%020d.json", path, version+1))
		if !errors.Is(err, objstore.ErrNotFound) {
			return true, err
		}
	}

	return false, nil
}

// openTables lets concurrent examinations share the reading of a log. A round may examine hundreds, so only recent keeps any afterwards.
type openTables struct {
	recent  *class.RecentTables
	opening singleflight.Group
}

func (o *openTables) open(ctx context.Context, lake objstore.Bucket, path string) (*delta.Table, error) {
	t, err, _ := o.opening.Do(lake.URL()+"/"+path, func() (any, error) { return o.recent.Open(ctx, lake, path) })
	return t.(*delta.Table), err
}

// reader reads the tables of one stage.
type reader struct {
	*reading
	lake      objstore.Bucket
	tables    *openTables
	stage     *class.Stage
	snapshots map[string]*delta.Snapshot // by path; nil for a table that does not exist
}

// read returns the progress of a stage.
func read(ctx context.Context, lake objstore.Bucket, tables *openTables, stage *class.Stage) (*reading, error) {
	r := reader{
		lake:      lake,
		tables:    tables,
		stage:     stage,
		snapshots: map[string]*delta.Snapshot{},
		reading: &reading{
			versions:   map[string]int64{},
			progressIn: stage.Path,
			next:       map[partition]int64{},
			bronze:     map[string]int64{},
			hasRecords: map[partition]bool{},
		},
	}
	if stage.Kind == lineage.SilverClaim && layout.TaskHasManyTables(stage.Task) {
		r.progressIn = stage.Tables[0]
	}

	if stage.Leading != "" {
		r.progressIn = stage.Leading
	}
	for _, path := range append([]string{r.progressIn}, stage.Tables...) {
		if err := r.open(ctx, path); err != nil {
			return nil, err
		}
	}

	switch stage.Kind {
	case lineage.BronzeClaim:
		if err := r.open(ctx, stage.Path); err != nil {
			return nil, err
		}

		topic, table := stage.Topics[0], r.snapshots[stage.Path]
		if err := r.readOffsets(topic.Name, table); err != nil {
			return nil, err
		}
		continuation := bronze.Continuation{Connector: stage.Task.Connector, Topic: kafka.Topic{Name: topic.Name, ID: topic.ID}}
		r.hasFormerTopic = table != nil && continuation.Needed(table)
	case lineage.GoldClaim:
		r.compareVersions()
	default:
		for i, topic := range stage.Topics {
			if err := r.compareOffsets(ctx, topic.Name, r.snapshots[stage.Tables[i]]); err != nil {
				return nil, err
			}
		}
	}

	return r.reading, nil
}

// open reads the newest version of a table, unless it has done so already.
func (r reader) open(ctx context.Context, path string) error {
	if _, known := r.versions[path]; known {
		return nil
	}

	t, err := r.tables.open(ctx, r.lake, path)
	if errors.Is(err, delta.ErrNotTable) {
		r.versions[path] = -1
		return nil
	}
	if err != nil {
		return err
	}

	s := t.Cached()
	r.snapshots[path] = s
	r.versions[path] = s.Version
	return nil
}

// readOffsets notes how far the partition tasks have stored a topic, whose progress is in a table that may be nil.
func (r reader) readOffsets(topic string, table *delta.Snapshot) error {
	if table == nil {
		return nil
	}

	opened := func(path string) (*delta.Snapshot, error) { return r.snapshots[path], nil }
	next, err := layout.Of(r.stage.Sink, topic).NextOffsets(opened, table)
	if err != nil {
		return err
	}

	r.setNext(topic, next, 0)
	r.bronze[table.Metadata.ID] = table.Version
	return nil
}

// setNext notes offsets that count from the base of a generation. Those of earlier generations say nothing about the current topic.
func (r reader) setNext(topic string, offsets map[int32]int64, base int64) {
	for id, next := range offsets {
		if next >= base {
			r.next[partition{topic, id}] = next - base
		}
	}
}

// compareVersions finds out whether a gold table is behind. It cannot be while one of its sources does not exist.
func (r reader) compareVersions() {
	var reflected map[string]int64
	if s := r.snapshots[r.stage.Path]; s != nil {
		reflected = gold.Sources(s)
	}

	for _, path := range r.stage.Tables {
		if r.snapshots[path] == nil {
			r.behind = false
			return
		}
		version, known := reflected[path]
		r.behind = r.behind || !known || version < r.versions[path]
	}
}

// compareOffsets finds out how far a table shows a topic, and whether progressTable has more of it.
func (r reader) compareOffsets(ctx context.Context, topic string, progressTable *delta.Snapshot) error {
	if progressTable == nil {
		return nil
	}
	if sink := r.stage.Sink; sink != nil && !layout.Of(sink, topic).HasRawRecords() { // what is stored is shown
		return r.readOffsets(topic, progressTable)
	}

	appended := bronze.Offsets(progressTable, r.stage.Task.Connector, topic)
	shown := appended

	if rows, _ := progressTable.NumRecords(); rows > 0 {
		var err error
		shown, err = r.shownOffsets(ctx, topic, progressTable)
		if err != nil {
			return err
		}
	}

	for id, next := range appended {
		r.behind = r.behind || shown[id] < next
	}
	r.setNext(topic, shown, bronze.CurrentBase(progressTable, topic))
	return nil
}

// shownOffsets returns the offsets of progressTable below which the stage's table shows all records of a topic.
func (r reader) shownOffsets(ctx context.Context, topic string, progressTable *delta.Snapshot) (map[int32]int64, error) {
	connector, path := r.stage.Task.Connector, progressTable.Table().Path()
	var done *progress.Progress
	switch own := r.snapshots[r.stage.Path]; {
	case r.progressIn != r.stage.Path:
		done = progress.OfTask(progressTable, connector, r.stage.Path)
	case own == nil:
		return nil, nil
	case r.stage.Kind == lineage.EventsClaim:
		return bronze.Offsets(own, connector, topic), nil
	case !silver.Follows(own, path, progressTable.Metadata.ID):
		return nil, nil
	default:
		done = progress.Of(own, connector)
	}

	merged := done.At(path)
	switch {
	case merged < 0:
		return nil, nil
	case merged >= progressTable.Version:
		return bronze.Offsets(progressTable, connector, topic), nil
	}
	return bronze.OffsetsAt(ctx, progressTable.Table(), merged, connector, topic, done.Offsets(path, topic))
}
