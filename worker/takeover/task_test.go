package takeover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/tableio"
)

// taskHost lends a task the lake and the broker of a stoppedSink, and records what the task waits for.
type taskHost struct {
	class.Host
	class.Status
	sink *stoppedSink

	mu    sync.Mutex
	waits []string
	// onRest is called before the task sleeps.
	onRest func()
}

func (h *taskHost) Lake(context.Context, string) (objstore.Bucket, error) { return h.sink.lake, nil }
func (h *taskHost) Tables() *tableio.Tables                               { return tableio.NewTables(nil) }
func (h *taskHost) Moved()                                                {}
func (h *taskHost) Alive(time.Duration)                                   { h.onRest() }

func (h *taskHost) Kafka(context.Context, map[string]string) (*kafka.Client, func(), error) {
	return h.sink.h.kafka, func() {}, nil
}

func (h *taskHost) AwaitTopic(_ *kafka.Client, name string, _ []int32) (kafka.Topic, error) {
	return kafka.Topic{Name: name}, nil
}

func (h *taskHost) Waiting(reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.waits = append(h.waits, reason)
}

func (s *stoppedSink) task(kind cluster.Kind) *class.Task {
	host := &taskHost{sink: s, onRest: func() { s.Fatal("the task waits for a table") }}
	task := &class.Task{Status: host, Host: host, Port: cluster.Standalone{}, Log: slog.New(slog.DiscardHandler)}
	task.ID.Kind = kind
	if kind == cluster.PartitionTask {
		task.ID.Topic = "t"
	} else {
		task.Topics = s.h.topics
	}
	return task
}

// newIngestedTable returns a sink whose old Delta table ends at the offsets 2 and 1.
func newIngestedTable(t *testing.T, settings ...string) *stoppedSink {
	s := newStoppedSink(t)
	s.useDelta(settings...)
	s.ingest("app-0", 1)
	s.ingest("app-1", 0)
	return s
}

func (s *stoppedSink) prepare(kind cluster.Kind) *config.Sink {
	return expect.Must(Sink{Config: s.h.cfg}.Prepare(s.Context(), s.task(kind)))
}

func TestATableTaskCreatesTheCopyWithItsOrigin(t *testing.T) {
	t.Parallel()

	s, ctx := newIngestedTable(t, "silver.compatibility=full"), t.Context()
	c := s.table.NewCommit(s.table.Cached())
	metadata := c.Metadata().Clone()
	metadata.Configuration[delta.PropMaxColumnID] = "40" // Columns have been dropped.
	c.SetMetadata(metadata)
	s.must(c.Do(ctx).Err)

	old, task := s.asDelta().delta, s.task(cluster.TableTask)
	expect.Prints(t, expect.Must(Sink{Config: s.h.cfg}.Prepare(ctx, task)).SilverPartitionBy, "[region]")
	for _, wait := range []string{"checking the table to continue", "copied 3 of the 3 files of " + s.dir + "/old"} {
		expect.Contains(t, fmt.Sprint(task.Status.(*taskHost).waits), wait)
	}

	created := expect.Must(delta.Open(ctx, s.lake, "silver/t")).Cached()
	topic := expect.Must(s.h.kafka.Topics(ctx, "t"))[0]
	expect.Equal(t, expect.Must(lakeformat.TakeoverOf(created.Metadata.Configuration)), &lakeformat.Takeover{
		Version:     2,
		Directory:   s.dir + "/old",
		LastWriteMs: old.Timestamp.UnixMilli(),
		Tables:      []string{"silver/t"},
		Topics:      map[string]lakeformat.TakeoverTopic{"t": {ID: topic.ID, Offsets: map[int32]int64{0: 2, 1: 1}}},
		Inherited:   lakeformat.Inherited{Partitions: []string{"region"}},
	})

	firstNewID, _ := columnar.ColumnID(&created.Schema().Fields[5])
	expect.Equal(t, firstNewID, 41)

	describe := func(table *delta.Snapshot) map[string]string {
		files := map[string]string{}
		for f := range table.Files() {
			files[f.PartitionValues.Key()] = fmt.Sprint(f.Size, f.Stats, f.ModificationTime > 0)
		}
		return files
	}
	expect.Equal(t, describe(created), describe(old))
}

func TestAPartitionTaskWaitsForTheCopyAndThenStoresItsOffsetsOnce(t *testing.T) {
	t.Parallel()

	s := newIngestedTable(t)
	early := s.task(cluster.PartitionTask)
	host := early.Status.(*taskHost)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	host.onRest = stop
	_, err := Sink{Config: s.h.cfg}.Prepare(ctx, early)
	expect.Equal(t, err, context.Canceled)
	expect.Equal(t, host.waits, []string{"waiting for the table task to copy the table to continue", ""})
	expect.Equal(t, expect.Must(Starts(t.Context(), s.lake, s.h.cfg, "t")), nil)

	s.prepare(cluster.TableTask)
	expect.Prints(t, expect.Must(Starts(t.Context(), s.lake, s.h.cfg, "t")), "map[0:2 1:1]")

	s.moveOffsets("WRITE", "t", 3)
	for range 2 {
		expect.Prints(t, s.prepare(cluster.PartitionTask).SilverPartitionBy, "[region]")
		expect.Prints(t, bronze.Offsets(s.progressTable("t"), "c", "t"), "map[0:3 1:1]")
		expect.Equal(t, s.progressTable("t").Version, 2)
	}
}

func TestOffsetsAndPartitionsOutlastThePropertyThatBroughtThem(t *testing.T) {
	t.Parallel()

	const removed, starts = "silver.continue=false", "map[0:2 1:1]"
	s := newIngestedTable(t, removed)
	expect.Prints(t, s.prepare(cluster.PartitionTask).SilverPartitionBy, "[]")
	expect.Prints(t, s.prepare(cluster.TableTask).SilverPartitionBy, "[]")
	s.useDelta()
	s.prepare(cluster.TableTask)

	for i, c := range []struct {
		kind                          cluster.Kind
		settings, partitions, offsets string
	}{
		{cluster.TableTask, "", "[region]", "map[]"},
		{cluster.TableTask, "cdc.format=debezium", "[]", "map[]"},
		{cluster.PartitionTask, "", "[]", starts},
		{cluster.PartitionTask, "bronze.enabled=false", "[region]", starts},
		{cluster.PartitionTask, "silver.enabled=false", "[]", "map[]"},
		{cluster.PartitionTask, "cdc.format=debezium", "[]", "map[]"},
	} {
		s.useDelta(append(strings.Fields(c.settings), removed, fmt.Sprintf("bronze.path=bronze%d/${topic}", i))...)
		expect.Prints(t, s.prepare(c.kind).SilverPartitionBy, c.partitions, c)
		expect.Prints(t, bronze.Offsets(s.progressTable("t"), "c", "t"), c.offsets, c)
	}
}

func TestARefusalFailsTheTaskWithAllItsReasons(t *testing.T) {
	t.Parallel()

	s := newIngestedTable(t, "silver.partition.by=id", "silver.columns.exclude=note")
	_, err := Sink{Config: s.h.cfg}.Prepare(t.Context(), s.task(cluster.TableTask))
	expect.Equal(t, tableio.Transient(err), false)
	expect.Error(t, err, "silver.partition.by=region. Also, the files of")
	expect.Error(t, err, "sluice connector restart c --tasks --failed")

	expect.Equal(t, expect.Must(Sink{Config: s.h.cfg}.Prepare(t.Context(), &class.Task{})), s.h.cfg, "a task without topics")
}

func TestATableWithItsOwnOffsetsMayGrowDuringTheCopy(t *testing.T) {
	t.Parallel()

	s := newIngestedTable(t)
	before := expect.Must(s.h.survey(t.Context(), s.progress()))
	s.write("africa", 9)
	expect.NoError(t, s.h.confirm(t.Context(), s.progress(), before))
}

func TestOriginalsRemainUntilTheirDirectoryIsEmpty(t *testing.T) {
	t.Parallel()

	for directory, want := range map[string]bool{newFixture(t, false).dir + "/old": true, t.TempDir(): false, "": false} {
		expect.Equal(t, HasOriginals(t.Context(), &lakeformat.Takeover{Directory: directory}), want, directory)
	}
}

func TestStartOffsetsYieldToACommitThatComesFirst(t *testing.T) {
	t.Parallel()

	cfg := newFixture(t, false).handover().cfg
	for name, c := range map[string]struct {
		rival map[int32]int64
		fault error
		want  string
	}{
		"the same offsets":         {map[int32]int64{0: 5, 1: 7}, nil, "map[0:5 1:7]"},
		"a later offset":           {map[int32]int64{0: 9}, nil, "map[0:9 1:7]"},
		"an earlier offset":        {map[int32]int64{1: 2}, nil, "map[0:5 1:2]"},
		"a refusal is no conflict": {nil, objstore.ErrPermission, "map[]"},
	} {
		ctx, lake := t.Context(), mem.New("lake")
		table := expect.Must(layout.Of(cfg, "t").CreateProgress(ctx, lake))
		interfere := sync.OnceValue(func() error { return errors.Join(bronze.RaiseOffsets(ctx, table, "c", "t", c.rival), c.fault) })
		contested := storetest.Wrap(lake).Before(storetest.Write, func(_ context.Context, r storetest.Request) error {
			if strings.HasSuffix(r.Key, "01.json") {
				return interfere()
			}
			return nil
		})

		err := storeStarts(ctx, contested, cfg, kafka.Topic{Name: "t"}, lakeformat.TakeoverTopic{Offsets: map[int32]int64{0: 5, 1: 7}})
		expect.Equal(t, errors.Is(err, c.fault), true, name, err)
		expect.Prints(t, bronze.Offsets(expect.Must(table.Snapshot(ctx)), "c", "t"), c.want, name)
	}
}

// lakeHost lends a task a lake, and no broker.
type lakeHost struct {
	*taskHost
	lake objstore.Bucket
}

func (h lakeHost) Lake(context.Context, string) (objstore.Bucket, error) { return h.lake, nil }

func TestStartsAreLostOnlyIfTheProgressIsKnownToBeGone(t *testing.T) {
	t.Parallel()

	s := newIngestedTable(t)
	s.prepare(cluster.TableTask)
	task := s.task(cluster.PartitionTask)
	for unreachable, want := range map[string]bool{"nothing": true, "bronze": false, "silver": false} {
		task.Host = lakeHost{&taskHost{}, storetest.Wrap(s.lake).Fail(storetest.Any, unreachable, objstore.ErrPermission)}
		expect.Equal(t, hasLostStarts(t.Context(), task, s.h.cfg), want, unreachable)
	}
	expect.Equal(t, hasLostStarts(t.Context(), s.task(cluster.TableTask), s.h.cfg), false, "a table task")

	s.prepare(cluster.PartitionTask)
	expect.Equal(t, hasLostStarts(t.Context(), s.task(cluster.PartitionTask), s.h.cfg), false, "stored")
}

func TestATaskStartsWithADamagedTableButNotWithAnUnreachableOne(t *testing.T) {
	t.Parallel()

	ctx, cfg, lake := t.Context(), newFixture(t, false).handover().cfg, mem.New("lake")
	expect.NoError(t, lake.Put(ctx, "silver/t/_delta_log/00000000000000000000.json", []byte("damaged")))
	for want, bucket := range map[string]objstore.Bucket{"": lake, "busy": storetest.Wrap(lake).Fail(storetest.Any, "", errors.New("busy"))} {
		_, err := configFor(ctx, &class.Task{Host: lakeHost{lake: bucket}}, cfg, "t")
		expect.Error(t, err, want)
	}
}

func TestATableWithADamagedOriginInheritsNothing(t *testing.T) {
	t.Parallel()

	f := newFixture(t, false)
	cfg, table := f.handover().cfg, f.table.Cached()
	table.Metadata.Configuration[lakeformat.PropContinued] = "damaged"
	expect.Equal(t, Inherit(cfg, "silver/t", table), cfg)
}

func TestAStartDoesNotReplaceAnOffsetOfZero(t *testing.T) {
	t.Parallel()

	s := newIngestedTable(t)
	s.prepare(cluster.TableTask)
	s.moveOffsets(setByUser, "t", 0)
	s.prepare(cluster.PartitionTask)
	expect.Prints(t, bronze.Offsets(s.progressTable("t"), "c", "t"), "map[0:0 1:1]")
}
