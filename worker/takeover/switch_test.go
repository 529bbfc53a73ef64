package takeover

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
)

const controlTopic = "control-iceberg"

// stoppedSink is an Iceberg sink that has written the topics t and u to db.a and db.b. Its third table, db.c, never got a row.
type stoppedSink struct {
	*fixture
	h       *handover
	broker  *broker.Broker
	catalog *icebergrest.Fake
	entries map[string]string
}

func newStoppedSink(t *testing.T) *stoppedSink {
	s := &stoppedSink{fixture: newFixture(t, true), broker: broker.Start(t), catalog: &icebergrest.Fake{}, entries: map[string]string{}}
	server := httptest.NewServer(s.catalog)
	t.Cleanup(server.Close)

	for _, topic := range []string{"t", "u", controlTopic} {
		s.broker.Topic(topic, 2)
		for _, partition := range []int32{0, 0, 0, 1, 1} {
			s.broker.Put(broker.Rec(topic, partition, "k", string(controlEvent("old", "a", 1))))
		}
	}
	s.commit("old", "t", 3, 1)
	s.commit("old", "u", 2, 2)

	s.register("db.a", `{\"0\":3,\"1\":2}`)
	s.write("asia", 8)
	s.register("db.b", `{\"0\":1,\"1\":1}`)

	cfg := expect.Must(config.Parse(map[string]string{
		"name":                 "c",
		"connector.class":      "org.apache.iceberg.connect.IcebergSinkConnector",
		"topics":               "t,u",
		"iceberg.tables":       "db.a,db.b,db.c",
		"iceberg.catalog.type": "rest",
		"iceberg.catalog.uri":  server.URL,
		"silver.continue":      "true",
	}, config.Defaults{LakeURL: "file:///lake"}))

	client := expect.Must(kafka.Dial(t.Context(), kafka.Properties{"bootstrap.servers": s.broker.ListenAddrs()[0]}, kafka.Options{}))
	t.Cleanup(client.Close)

	s.h = newHandover(Sink{Config: cfg}, cfg.Topics, s.lake, client)
	return s
}

// register puts the fixture's table into the catalog, with the offsets in the control topic up to which it has the announced files.
func (s *stoppedSink) register(name, offsets string) {
	s.entries[name] = string(expect.Must(export.Load(s.Context(), s.table, "file://"+s.dir, 0, nil)).Metadata)
	s.edit(name, `"delta.version":`, `"kafka.connect.offsets.control-iceberg.old":"`+offsets+`","was":`)
}

func (s *stoppedSink) edit(name, from, to string) {
	s.entries[name] = strings.ReplaceAll(s.entries[name], from, to)
	s.catalog.Put(name, s.entries[name])
}

func (s *stoppedSink) commit(group, topic string, next ...int64) {
	all := kadm.Offsets{}
	for partition, offset := range next {
		all.AddOffset(topic, int32(partition), offset, -1)
	}
	s.must(kadm.NewClient(s.broker.Client()).CommitAllOffsets(s.Context(), group, all))
}

func (s *stoppedSink) announce(table string, partition int32) {
	s.broker.Put(broker.Rec(controlTopic, partition, "k", string(controlEvent("old", table, 1))))
}

func (s *stoppedSink) cut(topic string, partition int32, start int64) {
	s.must(s.broker.DeleteRecords(topic, partition, start))
}

// useDelta makes the sink one that continues the fixture's Delta table from the topic t.
func (s *stoppedSink) useDelta(settings ...string) {
	client := s.h.kafka
	s.h = s.handover(settings...)
	s.h.kafka = client
}

// ingest gives the Delta table the txn of another writer.
func (s *stoppedSink) ingest(app string, version int64) {
	c := s.table.NewCommit(s.table.Cached())
	c.Progress(app, -1, version)
	s.must(c.Do(s.Context()).Err)
}

const setByUser = "SKIP OFFSETS"

func (s *stoppedSink) progressTable(topic string) *delta.Snapshot {
	return expect.Must(layout.Of(s.h.cfg, topic).CreateProgress(s.Context(), s.lake)).Cached()
}

// moveOffsets gives the first partitions of a topic an offset in Sluice.
func (s *stoppedSink) moveOffsets(operation, topic string, next ...int64) {
	base := s.progressTable(topic)
	c := base.Table().NewCommit(base)
	for partition, offset := range next {
		c.Progress(fmt.Sprintf("sluice/c/%s/%d", topic, partition), -1, offset)
	}
	c.Info(delta.CommitInfo{Operation: operation})
	s.must(c.Do(s.Context()).Err)
}

func (s *stoppedSink) progress() progress {
	return expect.Must(readProgress(s.Context(), s.lake, s.h.cfg, "t"))
}

func TestEachChangeAfterTheSurveyStopsTheSwitch(t *testing.T) {
	t.Parallel()

	moved := errMoved.Error()

	for name, c := range map[string]struct {
		want   string
		change func(*stoppedSink)
	}{
		"none":                                {"", func(*stoppedSink) {}},
		"files for the first table":           {"ahead of db.a", func(s *stoppedSink) { s.announce("a", 0) }},
		"files for the last table":            {"ahead of db.b", func(s *stoppedSink) { s.announce("b", 1) }},
		"files before another table's commit": {"ahead of db.a", func(s *stoppedSink) { s.edit("db.a", `\"1\":2`, `\"1\":0`) }},
		"files before the last table's commit": {"ahead of db.a", func(s *stoppedSink) {
			s.announce("a", 1)
			s.edit("db.b", `\"1\":1`, `\"1\":3`)
		}},
		"old events have expired":      {"", func(s *stoppedSink) { s.cut(controlTopic, 1, 1) }},
		"needed events have expired":   {"last commit to db.b", func(s *stoppedSink) { s.cut(controlTopic, 1, 2) }},
		"the control topic is shorter": {"last commit to db.a", func(s *stoppedSink) { s.edit("db.a", `\"1\":2`, `\"1\":3`) }},
		"the control topic is gone":    {"is gone", func(s *stoppedSink) { s.must(s.h.kafka.DeleteTopic(s.Context(), controlTopic)) }},
		"another control topic":        {"set iceberg.control.topic", func(s *stoppedSink) { s.edit("db.b", controlTopic, "other") }},
		"only the coordinator knows a partition": {"", func(s *stoppedSink) {
			s.edit("db.a", `,\"1\":2`, "")
			s.commit("old"+coordinatorSuffix, controlTopic, 3, 2)
		}},
		"stored records have expired": {"", func(s *stoppedSink) { s.cut("t", 1, 1) }},
		"unread records have expired": {"offset 1 in partition 1 of t", func(s *stoppedSink) { s.cut("t", 1, 2) }},
		"the topic is shorter":        {"offset 3 in partition 1 of u", func(s *stoppedSink) { s.commit("old", "u", 2, 3) }},
		"two groups":                  {"both connect-c and old", func(s *stoppedSink) { s.commit("connect-c", "u", 1) }},
		"Sluice has used the group": {"has overwritten", func(s *stoppedSink) {
			s.must(s.h.kafka.MirrorOffsets(s.Context(), "old", byTopic{"u": {0: 1}}))
		}},
		"Sluice publishes the table": {"already publishes", func(s *stoppedSink) { s.edit("db.b", "gc.enabled", catalog.LocationProperty) }},
		"further offsets":            {moved, func(s *stoppedSink) { s.commit("old", "u", 3) }},
		"another snapshot":           {moved, func(s *stoppedSink) { s.register("db.a", `{\"0\":3,\"1\":2}`) }},
		"another entry":              {moved, func(s *stoppedSink) { s.edit("db.b", `"table-uuid":"`, `"table-uuid":"0`) }},
		"another schema":             {moved, func(s *stoppedSink) { s.edit("db.b", `schema-id":0`, `schema-id":1`) }},
		"the coordinator has passed the expired events": {"", func(s *stoppedSink) {
			s.cut(controlTopic, 1, 2)
			s.commit("old"+coordinatorSuffix, controlTopic, 3, 2)
		}},
		"another spec": {moved, func(s *stoppedSink) {
			spec := withSpec("")
			s.edit("db.b", spec[0], spec[1])
		}},
		"no tables": {"no table to continue", func(s *stoppedSink) {
			s.catalog.Drop("db.a")
			s.catalog.Drop("db.b")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			s := newStoppedSink(t)
			before := expect.Must(s.h.survey(t.Context(), s.progress()))
			c.change(s)
			expect.Error(t, s.h.confirm(t.Context(), s.progress(), before), c.want)
		})
	}
}

func TestASinkWithAMemberInEitherGroupIsStillRunning(t *testing.T) {
	t.Parallel()

	for _, group := range []string{"old", "old" + coordinatorSuffix} {
		s := newStoppedSink(t)
		member := expect.Must(kgo.NewClient(kgo.SeedBrokers(s.broker.ListenAddrs()...), kgo.ConsumerGroup(group), kgo.ConsumeTopics("t")))
		t.Cleanup(member.Close)
		expect.NoError(t, member.PollFetches(t.Context()).Err())

		_, err := s.h.survey(t.Context(), s.progress())
		wantRefusal(t, err, group+" has members")
	}
}

func TestAllTablesOfASwitchBeginAtTheSameOffsets(t *testing.T) {
	t.Parallel()

	s, ctx := newStoppedSink(t), t.Context()
	task := s.task(cluster.TableTask)
	paths := s.h.cfg.IcebergTables()[:2]

	description := expect.Must(s.h.survey(ctx, s.progress())).describe()
	for _, part := range []string{"copies 2 files", "copies 3 files", "group old: t:0=3, t:1=1, u:0=2, u:1=2."} {
		expect.Contains(t, description, part)
	}

	createAndCheck := func() {
		expect.NoError(t, s.h.createTables(ctx, task))

		for i, path := range paths {
			created := expect.Must(delta.Open(ctx, s.lake, path)).Cached()
			origin := expect.Must(lakeformat.TakeoverOf(created.Metadata.Configuration))
			expect.Equal(t, created.NumFiles(), 2+i)
			expect.Equal(t, origin.Tables, paths)
			expect.Equal(t, origin.Directory, s.dir+"/old")
			expect.Equal(t, origin.IsShared, true)
			expect.Equal(t, origin.LastWriteMs > 0, true)
			expect.Prints(t, created.Metadata.PartitionColumns, "[region]")
			expect.Prints(t, offsets{topics: origin.Topics}, "t:0=3, t:1=1, u:0=2, u:1=2")
		}
	}
	createAndCheck()

	// This leaves the state after a crash between the two tables.
	expect.NoError(t, s.lake.Delete(ctx, paths[1]+"/_delta_log/00000000000000000000.json"))
	s.commit("old", "u", 3)
	wantRefusal(t, s.h.createTables(ctx, task), "the offsets have changed")

	s.commit("old", "u", 2)
	createAndCheck()
	createAndCheck()

	cfg := expect.Must(Sink{Config: s.h.cfg}.Prepare(ctx, task))
	expect.Prints(t, cfg.At(paths[1]).SilverPartitionBy, "[region]")
}

func TestGivenOffsetsAreOutOfDateOnceTheOldTableChanges(t *testing.T) {
	t.Parallel()

	s, ctx := newStoppedSink(t), t.Context()
	s.useDelta()
	s.moveOffsets(setByUser, "t", 1, 2)
	before := expect.Must(s.h.survey(ctx, s.progress()))
	expect.NoError(t, s.h.confirm(ctx, s.progress(), before))

	s.write("africa", 9)
	wantRefusal(t, s.h.confirm(ctx, s.progress(), before), "is still being written")
}

func TestOldOffsetsDoNotApplyToARecreatedTopic(t *testing.T) {
	t.Parallel()

	cfg := newFixture(t, false).handover().cfg
	const stored = "map[0:5 1:7]"

	for ids, want := range map[[2]string]string{{"a", "a"}: stored, {"", "a"}: stored, {"a", ""}: stored, {"a", "b"}: "map[]"} {
		lake, stopped := mem.New("lake"), lakeformat.TakeoverTopic{ID: ids[0], Offsets: map[int32]int64{0: 5, 1: 7}}
		expect.NoError(t, storeStarts(t.Context(), lake, cfg, kafka.Topic{Name: "t", ID: ids[1]}, stopped))

		table := expect.Must(layout.Of(cfg, "t").CreateProgress(t.Context(), lake))
		expect.Prints(t, bronze.Offsets(table.Cached(), "c", "t"), want, ids)
	}

	expect.Equal(t, sameOffsets(map[string]lakeformat.TakeoverTopic{"t": {ID: "a"}}, map[string]lakeformat.TakeoverTopic{"t": {ID: "b"}}),
		false)
	expect.Equal(t, firstUnset([]kafka.Topic{{Name: "t", Partitions: 1}, {Name: "u", Partitions: 2}}, byTopic{"t": {0: 1}, "u": {0: 0}}),
		"u/1")
}

func TestASwitchCannotUseTheOffsetsOfADeletedTopic(t *testing.T) {
	t.Parallel()

	s := newIngestedTable(t)
	s.must(s.h.kafka.DeleteTopic(t.Context(), "t"))
	_, err := s.h.survey(t.Context(), s.progress())
	expect.Equal(t, isRefusal(err), true, err)
}

func TestEachGroupOfTheOldSinksIsCheckedOnce(t *testing.T) {
	t.Parallel()

	s := newStoppedSink(t)
	tables := expect.Must(s.h.survey(t.Context(), s.progress())).tables
	expect.Prints(t, expect.Must(s.h.stoppedGroups(t.Context(), tables)), "[connect-c old]")
}
