package sink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/progress"
)

// scene has the table s, to which the connector c appends the topics t and u. It is also the connector's cluster. No task
// runs, so it suits tests of validation and planning.
type scene struct {
	class.Cluster
	t        *testing.T
	lake     objstore.Bucket
	table    *delta.Table
	sink     *connector
	node     class.Node
	reporter notice.List
}

const sharedTable = "topics=t,u silver.path=s "

// newEmptyScene returns a scene without tables.
func newEmptyScene(t *testing.T, settings string) *scene {
	s := &scene{t: t, lake: mem.New("lake"), sink: runningSink(appendingSink(t, sharedTable+settings).Raw)}
	s.node = class.Node{
		Cluster: s,
		Lake:    func(context.Context, string) (objstore.Bucket, error) { return s.lake, nil },
		Kafka:   func(context.Context, map[string]string) (*kafka.Client, error) { return nil, errors.New("no broker") },
	}

	return s
}

func runningSink(properties map[string]string) *connector {
	stored := cluster.Connector{Name: properties["name"], Config: maps.Clone(properties), Target: cluster.TargetRunning}
	delete(stored.Config, "lake.url")
	return expect.Must(Class.Parse(stored, config.Defaults{LakeURL: "mem://lake"}.ForTasks())).(*connector)
}

// newScene returns a scene whose table has no rows.
func newScene(t *testing.T, settings string) *scene {
	s := newEmptyScene(t, settings)
	s.table = expect.Must(delta.Create(t.Context(), s.lake, "s", delta.CreateOptions{
		Schema:        schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}},
		Configuration: map[string]string{table.PropAppend: "true", table.PropBronze: strconv.FormatBool(s.sink.HasBronze("t"))},
		Progress:      []delta.Txn{{AppID: progress.New("c").StateID()}},
	}))
	return s
}

func (s *scene) Reporter(string, uint64) notice.Reporter { return &s.reporter }
func (s *scene) Tasks(string) ([]cluster.Task, error)    { return nil, nil }
func (s *scene) Topics(string) []cluster.Topic           { return nil }
func (s *scene) Connectors() []cluster.Connector         { return nil }

// startBroker gives each topic two partitions with three records.
func (s *scene) startBroker() *broker.Broker {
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

func (s *scene) addTxn(target *delta.Table, app string, version int64) {
	c := target.NewCommit(expect.Must(target.Snapshot(s.t.Context())))
	c.Progress(app, -1, version)
	expect.NoError(s.t, c.Do(s.t.Context()).Err)
}

func (s *scene) progressOf(topic string) *delta.Table {
	return expect.Must(layout.Of(s.sink.Sink, topic).CreateProgress(s.t.Context(), s.lake))
}

// Settings, each of which ends with a space.
const (
	noBronze   = "bronze.enabled=false "
	routed     = "topics=t,u,v,w silver.path=s/${table} "
	salted     = "silver.columns.mask.salt=pepper "
	masksZip   = salted + "silver.columns.mask=zip "
	oneDay     = "silver.retention.ms=86400000 "
	oneDayByAt = oneDay + "silver.retention.column=at "
)

// newFilledScene returns a scene whose table has the rows 1 and 2 from t, and in another file the rows 3 and 4 from u. The column at is
// long ago.
//
// With the settings routed, that table is s/a. Then u and v also feed s/b, v also feeds s/c, and w feeds s/d. The table s/0 was dropped.
func newFilledScene(t *testing.T, settings string) *scene {
	s, path := newEmptyScene(t, settings), "s"
	if layout.SharesTopics(s.sink.Sink) {
		path = "s/a"
		s.addTxn(s.progressOf("u"), layout.Of(s.sink.Sink, "u").Mark("s/0"), 0)
		for i, feed := range [][2]string{{"s/b", "u"}, {"s/b", "v"}, {"s/c", "v"}, {"s/d", "w"}} {
			s.receive(feed[0], feed[1], 5, apitypes.RecordPlace{Partition: int32(2 + i)})
		}
	}

	s.receive(path, "t", 1, apitypes.RecordPlace{}, apitypes.RecordPlace{Partition: 1})
	s.receive(path, "u", 3, apitypes.RecordPlace{}, apitypes.RecordPlace{Offset: 1})
	s.table = expect.Must(delta.Open(t.Context(), s.lake, path))
	return s
}

// receive stores records of a topic, and merges them into a table. Their column n counts up from first.
func (s *scene) receive(path, topic string, first int, places ...apitypes.RecordPlace) {
	ctx, cfg, of := s.t.Context(), s.sink.ForTopics(topic), layout.Of(s.sink.Sink, topic)
	if of.HasManyTables() {
		s.addTxn(s.progressOf(topic), of.Mark(path), 0)
	}

	last := places[len(places)-1]
	batch := silver.Batch{ProgressKey: progress.AppendedKey(topic, last.Partition), Version: last.Offset + 1}
	if of.HasRawRecords() {
		batch = silver.Batch{ProgressKey: cfg.BronzeTable(topic), Version: s.storeInBronze(topic, places...)}
	}

	decoder := expect.Must(Decoder(formats.Default(), cfg))
	for i, place := range places {
		r := &connectors.Record{Topic: topic, Partition: place.Partition, Offset: place.Offset, TimestampMs: time.Now().UnixMilli()}
		r.Value = fmt.Appendf(nil, `{"n":%d,"zip":"x","at":"2001-02-03T04:05:06Z","tags":[1]}`, first+i)
		batch.Changes = expect.Must(decoder.Decode(batch.Changes, r))
	}

	m := expect.Must(silver.Open(ctx, silver.Options{Bucket: s.lake, Path: path, Connector: "c", Config: cfg.At(path)}))
	expect.Must(m.Merge(ctx, []silver.Batch{batch}))
	expect.NoError(s.t, m.Close(ctx))
}

// storeInBronze stores only the places of records, and returns the new version.
func (s *scene) storeInBronze(topic string, places ...apitypes.RecordPlace) int64 {
	ctx, records := s.t.Context(), s.progressOf(topic)
	base := records.Cached()
	columns := schema.Schema{Fields: base.Schema().Fields[base.Schema().Index("topic"):][:3]}

	b, next := columnar.NewBuilder(columns), map[int32]int64{}
	for _, place := range places {
		b.AppendString(0, topic)
		b.AppendInt(1, int64(place.Partition))
		b.AppendInt(2, place.Offset)
		next[place.Partition] = place.Offset + 1
	}

	batches := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
	c := records.NewCommit(base)
	c.Append(expect.Must(rows.WriteFile(ctx, base, fmt.Sprint("f", base.Version), columns, batches, rows.WriteOptions{})))
	expect.NoError(s.t, c.Do(ctx).Err)
	expect.NoError(s.t, bronze.RaiseOffsets(ctx, records, "c", topic, next))
	return records.Cached().Version
}

func (s *scene) Members() []cluster.Member { return make([]cluster.Member, 1) }

func (s *scene) Connector(name string) (cluster.Connector, error) {
	if name != s.sink.Name {
		return cluster.Connector{}, cluster.ErrNotFound
	}
	return s.sink.agreed, nil
}

// with returns the sink with other settings. An empty value removes one.
func (s *scene) with(settings string) *connector {
	properties := maps.Clone(s.sink.agreed.Config)
	maps.Copy(properties, settingsIn(settings))
	maps.DeleteFunc(properties, func(_, value string) bool { return value == "" })
	return runningSink(properties)
}

func settingsIn(words string) map[string]string {
	settings := map[string]string{}
	for word := range strings.FieldsSeq(words) {
		if name, value, isSetting := strings.Cut(word, "="); isSetting {
			settings[name] = value
		}
	}
	return settings
}

func (s *scene) raise(kind string) {
	s.reporter.Raise(notice.Notice{Key: apitypes.RebuildNoticeKey(kind, s.table.Path())})
}

// play takes one step, which is "put SETTINGS", "stopped" or "zip missed". The last records that no event has had the excluded column zip.
func (s *scene) play(step string) *scene {
	settings, isPut := strings.CutPrefix(step, "put ")
	switch {
	case isPut:
		s.sink = s.with(settings)
	case step == "stopped":
		s.sink.agreed.Target = cluster.TargetStopped
	case step == "zip missed":
		prefix := hiding.MissedPrefix(s.sink.Sink, config.OverrideKey("t", config.ExcludeKey), "zip")
		expect.NoError(s.t, s.lake.Put(s.t.Context(), prefix+"-s", nil))
	case step != "":
		s.t.Fatalf("there is no step %q", step)
	}

	return s
}

// wantText checks a whole text. In want, * stands for any part of one sentence, and ** for anything.
func wantText(t *testing.T, got, want string, name any) {
	t.Helper()

	pattern := strings.NewReplacer(`\*\*`, `(?s:.*)`, `\*`, `(?:[^.\n]|\.\S)*`).Replace(regexp.QuoteMeta(want))
	if !regexp.MustCompile("^" + pattern + "$").MatchString(got) {
		t.Errorf("%v:\n got %q\nwant %q", name, got, want)
	}
}

// sceneCase has the settings of a filled scene, its history, the settings to validate, and the result for wantText.
type sceneCase struct{ had, history, arguments, want string }

// describeNotices returns a sorted line for each notice, with its fix after a bar.
func describeNotices(reporter *notice.List) string {
	var lines []string
	for _, n := range reporter.All() {
		words := strings.Fields(n.Kind + " " + n.Table + " " + n.Subject)
		for i, isSet := range []bool{n.Standing, n.Reopens, n.Information} {
			if isSet {
				words = append(words, []string{"standing", "reopens", "information"}[i])
			}
		}
		lines = append(lines, strings.Join(words, " ")+": "+n.Text+" | "+n.Repair)
	}

	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// appendingSink returns a configuration with some words of the form key=value.
func appendingSink(t *testing.T, settings string) *config.Sink {
	t.Helper()
	properties := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", "lake.url": "mem://lake"}
	for setting := range strings.FieldsSeq("cdc.format=append " + settings) {
		key, value, _ := strings.Cut(setting, "=")
		properties[key] = value
	}

	cfg, err := config.Parse(properties, config.Defaults{})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}
