package sink

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/continued"
	"sluice.io/sluice/internal/lakenames"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/rebuild"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/class"
	"sluice.io/sluice/worker/internal/sink/layout"
	"sluice.io/sluice/worker/internal/taskkit/advice"
	"sluice.io/sluice/worker/internal/taskkit/lifecycle"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/progress"
	silvertable "sluice.io/sluice/worker/silver/table"
)

// rebuildScene has the table s, to which the connector c appends the topics t and u. It is also the connector's cluster.
type rebuildScene struct {
	class.Cluster
	t     *testing.T
	lake  store.Bucket
	table *delta.Table
	sink  *connector
	node  class.Node
	board notice.List
	// versionErr is set while a node is not upgraded.
	versionErr error
	// configErr is the answer to each change of the configuration.
	configErr error
	// whileStoring is the history that happens during such a change.
	whileStoring string
}

const sharedTable = "topics=t,u silver.path=s "

// newEmptyScene returns a scene without tables.
func newEmptyScene(t *testing.T, settings string) *rebuildScene {
	s := &rebuildScene{t: t, lake: mem.New("lake"), sink: runningSink(appendingSink(t, sharedTable+settings).Raw)}
	s.node = class.Node{
		Cluster: s,
		Lake:    func(context.Context, string) (store.Bucket, error) { return s.lake, nil },
		Kafka:   func(context.Context, map[string]string) (*kafka.Client, error) { return nil, errors.New("no broker") },
	}

	return s
}

func runningSink(properties map[string]string) *connector {
	stored := ownership.Connector{Name: properties["name"], Config: maps.Clone(properties), Target: ownership.TargetRunning}
	delete(stored.Config, "lake.url")
	return expect.Must(Class.Parse(stored, config.Defaults{LakeURL: "mem://lake"}.ForTasks())).(*connector)
}

// newRebuildScene returns a scene whose table has no rows.
func newRebuildScene(t *testing.T, settings string) *rebuildScene {
	s := newEmptyScene(t, settings)
	s.table = expect.Must(delta.Create(t.Context(), s.lake, "s", delta.CreateOptions{
		Schema:        schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}},
		Configuration: map[string]string{silvertable.PropAppend: "true", silvertable.PropBronze: strconv.FormatBool(s.sink.HasBronze("t"))},
		Progress:      []delta.Txn{{AppID: progress.New("c").StateID()}},
	}))
	return s
}

func (s *rebuildScene) Require(context.Context, uint32) error  { return s.versionErr }
func (s *rebuildScene) Board(string, uint64) notice.Board      { return &s.board }
func (s *rebuildScene) Tasks(string) ([]ownership.Task, error) { return nil, nil }
func (s *rebuildScene) Topics(string) []ownership.Topic        { return nil }
func (s *rebuildScene) Connectors() []ownership.Connector      { return nil }

// startBroker gives each topic two partitions with three records.
func (s *rebuildScene) startBroker() *broker.Broker {
	b := broker.Start(s.t)
	for _, topic := range s.sink.Topics {
		b.Topic(topic, 2)
		for i := range int32(6) {
			b.Put(broker.Rec(topic, i%2, "k", "{}"))
		}
	}

	client := expect.Must(kafka.Dial(s.t.Context(), kafka.Properties{"bootstrap.servers": b.ListenAddrs()[0]}, kafka.Options{}))
	s.t.Cleanup(client.Close)
	s.node.Kafka = func(context.Context, map[string]string) (*kafka.Client, error) { return client, nil }
	return b
}

func (s *rebuildScene) edit(change func(rebuildlog.Properties)) {
	expect.NoError(s.t, rebuildlog.Edit(s.t.Context(), s.table, change))
}

func (s *rebuildScene) addTxn(target *delta.Table, app string, version int64) {
	c := target.NewCommit(expect.Must(target.Snapshot(s.t.Context())))
	c.Progress(app, -1, version)
	expect.NoError(s.t, c.Do(s.t.Context()).Err)
}

func (s *rebuildScene) progressOf(topic string) *delta.Table {
	return expect.Must(layout.Of(s.sink.Sink, topic).CreateProgress(s.t.Context(), s.lake))
}

func (s *rebuildScene) plan() *rebuildPlan {
	return &rebuildPlan{connector: s.sink, table: s.table.Cached(), path: "s", topics: s.sink.Topics, cfg: s.sink.Sink}
}

// checkUndo checks an undo to version 0, in which each topic has the offsets 1 and 2.
func (s *rebuildScene) checkUndo() error {
	offsets := rebuildlog.Offsets{"t": {0: 1, 1: 2}, "u": {0: 1, 1: 2}}
	s.edit(func(p rebuildlog.Properties) { p.SetOrigin(&rebuildlog.Origin{Offsets: offsets}) })

	connect := func() (*kafka.Client, error) { return s.node.Kafka(s.t.Context(), nil) }
	_, from, err := Reversal{Table: s.table.Cached(), Config: s.sink.Sink, Topics: s.sink.Topics, Kafka: connect}.Check(s.t.Context())
	if err == nil {
		expect.Equal(s.t, from, offsets)
	}
	return err
}

func TestAnUndoNeedsTheNewerRecordsOfEachTopicInKafka(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		next, start  int64
		policy, want string
	}{
		"just the newer records": {3, 2, "delete", ""},
		"one too few":            {3, 3, "delete", "the undo needs offsets 2 to 2 of"},
		"no newer records":       {2, 3, "compact", ""},
		"a shorter topic":        {4, 0, "delete", "Kafka has offsets 0 to 2 of"},
		"a compacted topic":      {3, 0, "compact", "is compacted"},
	} {
		for _, topic := range []string{"t", "u"} {
			s := newRebuildScene(t, "bronze.enabled=false")
			b := s.startBroker()
			expect.NoError(t, bronze.RaiseOffsets(t.Context(), s.progressOf(topic), "c", topic, map[int32]int64{0: c.next - 1, 1: c.next}))
			expect.NoError(t, b.DeleteRecords(topic, 1, c.start))
			policy := []kadm.AlterConfig{{Name: "cleanup.policy", Value: &c.policy}}
			expect.Must(kadm.NewClient(b.Client()).AlterTopicConfigs(t.Context(), policy, topic))

			expect.Error(t, s.checkUndo(), c.want, name, topic)
		}
	}
}

func TestAnUndoNeedsToKnowWhereTheNewerRecordsAreFrom(t *testing.T) {
	t.Parallel()

	for topic, want := range map[string]string{"u": "the offsets of u are missing", "removed": "removed, which no longer feeds it"} {
		s := newRebuildScene(t, "bronze.enabled=false")
		s.addTxn(s.table, "sluice/c/"+progress.AppendedFeed("t", 0), 1)
		s.addTxn(s.table, "sluice/c/"+progress.AppendedFeed(topic, 0), 2)
		expect.Error(t, s.checkUndo(), want)
	}
}

func TestAnUndoNeedsTheNewerRecordsOfEachPartitionInBronze(t *testing.T) {
	t.Parallel()

	for begins, want := range map[[2]int64]string{{1, 2}: "", {2, 2}: "1 to 1 of u partition 0", {1, 3}: "2 to 2 of u partition 1"} {
		s := newRebuildScene(t, "")
		s.addTxn(s.table, "sluice/c/bronze/u", 0)
		expect.Error(t, s.checkUndo(), "bronze/u was deleted or replaced")

		for partition, begin := range begins {
			s.addTxn(s.progressOf("u"), fmt.Sprint("sluice-begin/u/", partition), begin)
		}
		expect.Error(t, s.checkUndo(), want)
	}
}

func TestAnyErasureThatMayReachAnyTopicPreventsAnUndo(t *testing.T) {
	t.Parallel()

	for _, object := range []string{lakenames.Erased + "t/1.json", lakenames.Erased + "u/1.json", lakenames.ErasuresDue + "2"} {
		s := newRebuildScene(t, "")
		for _, key := range []string{lakenames.ErasuresDue + "1", lakenames.ErasureReceipts + "1", object} {
			expect.NoError(t, s.lake.Put(t.Context(), key, []byte(`{"connector":"other"}`)))
		}
		expect.Error(t, s.checkUndo(), "an erasure is under way", object)
	}
}

func TestWhichRebuildsCanBeUndone(t *testing.T) {
	t.Parallel()

	for name, change := range map[string]func(*rebuildScene, *rebuildPlan){
		"an ordinary one":     func(*rebuildScene, *rebuildPlan) {},
		"during an upgrade":   func(s *rebuildScene, _ *rebuildPlan) { s.versionErr = errors.New("an older node") },
		"another topic joins": func(_ *rebuildScene, p *rebuildPlan) { p.joining = []string{"v"} },
		"another bronze table": func(_ *rebuildScene, p *rebuildPlan) {
			p.cfg = appendingSink(t, sharedTable+"topic.override.u.bronze.path=b")
		},
		"another secret": func(_ *rebuildScene, p *rebuildPlan) { p.patch = rebuild.Patch{config.SaltKey: new("new")} },
		"during an undo": func(s *rebuildScene, p *rebuildPlan) {
			s.edit(func(stored rebuildlog.Properties) { stored.SetUndo(&rebuildlog.Undo{Restored: 1}) })
			p.table = s.table.Cached()
		},
	} {
		s := newRebuildScene(t, config.SaltKey+"=old")
		p := s.plan()
		change(s, p)
		expect.Equal(t, expect.Must(p.origin(t.Context(), s.node, false)) != nil, name == "an ordinary one", name)
	}
}

func TestOnlyARunningRebuildPassesItsOriginOn(t *testing.T) {
	t.Parallel()

	s := newRebuildScene(t, "")
	s.edit(func(p rebuildlog.Properties) { p.SetOrder(rebuildlog.Order{Origin: &rebuildlog.Origin{}}) })

	for isRebuilding, want := range map[bool]int64{true: 0, false: 1} {
		expect.Equal(t, expect.Must(s.plan().origin(t.Context(), s.node, isRebuilding)).Version, want)
	}
}

func TestAnOrderRecordsTheFormerRetentionAndCanBeWithdrawn(t *testing.T) {
	t.Parallel()

	s := newRebuildScene(t, "silver.retention.ms=172800000")
	p := s.plan()
	p.cfg = appendingSink(t, sharedTable+"silver.retention.ms=86400000 silver.filter=true")

	expect.NoError(t, p.storeOrder(t.Context(), s.node))
	had, _ := rebuildlog.Of(s.table.Cached()).Retention()
	expect.Equal(t, had, rebuildlog.Retention{Ms: 172800000})
	expect.Equal(t, rebuildlog.Of(s.table.Cached()).Order().Filter, "true")

	expect.NoError(t, p.withdrawOrder(t.Context()))
	expect.Equal(t, rebuildlog.Of(s.table.Cached()).Order(), rebuildlog.Order{})
}

func TestAnUndoAlsoRevertsWhatRemainsOfAnAbandonedRebuild(t *testing.T) {
	t.Parallel()

	s := newRebuildScene(t, "silver.filter=true silver.keys=n")
	changes := undo{
		Version:   undoVersion,
		Connector: "c",
		Settings: rebuildlog.Changes{
			"silver.filter":          {After: new("true")},
			"silver.columns.types":   {Before: new("n:long")},
			"silver.keys":            {Before: new("set again since")},
			"silver.columns.exclude": {After: new("")},
		},
	}
	expect.NoError(t, s.lake.Put(t.Context(), "s/"+undoObject, expect.Must(json.Marshal(changes))))

	expect.Prints(t, patchWords(expect.Must(s.plan().revertingPatch(t.Context()))), "[silver.columns.types=n:long silver.filter=]")
}

func TestAnUndoCanBeCancelledUntilTheOldRowsAreBack(t *testing.T) {
	t.Parallel()

	s, ctx := newRebuildScene(t, ""), t.Context()
	s.edit(func(p rebuildlog.Properties) {
		p.SetOrigin(&rebuildlog.Origin{})
		p.SetUndo(&rebuildlog.Undo{})
	})
	expect.Contains(t, expect.Must(s.sink.CancelRebuild(ctx, s.node, s.table.Cached(), nil)), "The undo is cancelled")
	expect.Equal(t, rebuildlog.Of(s.table.Cached()).Undo(), nil)

	s.edit(func(p rebuildlog.Properties) {
		p.ForgetRebuilds()
		p.SetUndo(&rebuildlog.Undo{Restored: 1})
	})
	_, err := s.sink.CancelRebuild(ctx, s.node, s.table.Cached(), nil)
	expect.Error(t, err, "cannot be cancelled")
	expect.Contains(t, expect.Must(s.sink.UndoRebuild(ctx, s.node, s.table.Cached(), rebuild.Request{})).Message, "already back")
}

func TestOnlyAFinishedRebuildOfAnAppendedTableIsUndone(t *testing.T) {
	t.Parallel()

	s, ctx := newRebuildScene(t, ""), t.Context()
	expect.NoError(t, lifecycle.Submit(ctx, s.lake, "s", lifecycle.Rebuild))
	_, err := undoableOrigin(ctx, s.table.Cached())
	expect.Error(t, err, "still under way")

	_, err = undoableOrigin(ctx, s.progressOf("t").Cached())
	expect.Error(t, err, "not appended")
}

func TestOffsetsDoNotGoBackIntoAContinuedTable(t *testing.T) {
	t.Parallel()

	s := newRebuildScene(t, "")
	origin := continued.Origin{Version: 1, Topics: map[string]continued.Topic{"t": {Offsets: map[int32]int64{0: 5, 1: 7}}}}
	s.edit(func(p rebuildlog.Properties) { p[continued.Property] = string(expect.Must(json.Marshal(origin))) })

	for next, want := range map[int64]string{-1: "", 0: "before offset 7", 6: "before offset 7", 7: ""} {
		offsets := []class.Offset{{Topic: "t", Next: -1}, {Topic: "t", Partition: 1, Next: next}}
		expect.Error(t, s.sink.keepAfterSwitch(t.Context(), s.node, offsets), want, next)
		expect.Equal(t, offsets[0].Next, 5)
	}

	expect.Contains(t, advice.Backup(s.table.Cached()), "The old writer's files have them")
}

func TestOffsetsAreNotResetBeforeATopicHasLeftBronze(t *testing.T) {
	t.Parallel()

	tables := map[string]*delta.Snapshot{"t": newRebuildScene(t, "").progressOf("t").Cached()}
	s := newRebuildScene(t, "bronze.enabled=false")
	expect.Error(t, s.sink.prepareReset(t.Context(), s.node, tables, []string{"t"}), "has not left its bronze table")
}

func TestMissingFilesAreAllListedAndImportedRowsNeedTheTable(t *testing.T) {
	t.Parallel()

	s := newRebuildScene(t, "bronze.enabled=false")
	expect.NoError(t, s.lake.Put(t.Context(), "s/whole", []byte("12")))
	expect.NoError(t, s.lake.Put(t.Context(), "s/short", []byte("1")))

	c := s.table.NewCommit(s.table.Cached())
	for _, name := range []string{"gone", "short", "whole"} {
		f := delta.Add{Path: name, Size: 2, Stats: `{"numRecords":1}`, Written: &delta.Written{Size: 2, Rows: 1}}
		c.Append(f)
		expect.Equal(t, admin.IsMissing(t.Context(), s.table.Cached(), &f), name != "whole", name)
	}
	expect.NoError(t, c.Do(t.Context()).Err)
	expect.Equal(t, len(expect.Must(MissingFiles(t.Context(), s.table.Cached()))), 2)

	s.edit(func(p rebuildlog.Properties) { p[continued.Property] = "{}" })
	expect.Error(t, Restore{Table: s.table.Cached()}.checkRows(t.Context(), nil), "imported from another writer")
}
