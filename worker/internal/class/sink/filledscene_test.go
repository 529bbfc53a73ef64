package sink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/columnar"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/delta/rows"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/continued"
	"sluice.io/sluice/internal/letter"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/rebuild"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/privacy/hiding"
	"sluice.io/sluice/worker/internal/sink/layout"
	"sluice.io/sluice/worker/internal/taskkit/lifecycle"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/progress"
)

// Settings, each of which ends with a space.
const (
	noBronze   = "bronze.enabled=false "
	routed     = "topics=t,u,v,w silver.path=s/${table} "
	salted     = "silver.columns.mask.salt=pepper "
	masksZip   = salted + "silver.columns.mask=zip "
	aboveOne   = "silver.filter=after.n>1 "
	oneDay     = "silver.retention.ms=86400000 "
	oneDayByAt = oneDay + "silver.retention.column=at "
)

// newFilledScene returns a scene whose table has the rows 1 and 2 from t, and in another file the rows 3 and 4 from u. The column at is
// long ago.
//
// With the settings routed, that table is s/a. Then u and v also feed s/b, v also feeds s/c, and w feeds s/d. The table s/0 was dropped.
func newFilledScene(t *testing.T, settings string) *rebuildScene {
	s, path := newEmptyScene(t, settings), "s"
	if layout.SharesTopics(s.sink.Sink) {
		path = "s/a"
		s.addTxn(s.progressOf("u"), layout.Of(s.sink.Sink, "u").Mark("s/0"), 0)
		for i, feed := range [][2]string{{"s/b", "u"}, {"s/b", "v"}, {"s/c", "v"}, {"s/d", "w"}} {
			s.receive(feed[0], feed[1], 5, letter.Place{Partition: int32(2 + i)})
		}
	}

	s.receive(path, "t", 1, letter.Place{}, letter.Place{Partition: 1})
	s.receive(path, "u", 3, letter.Place{}, letter.Place{Offset: 1})
	s.table = expect.Must(delta.Open(t.Context(), s.lake, path))
	return s
}

// receive stores records of a topic, and merges them into a table. Their column n counts up from first.
func (s *rebuildScene) receive(path, topic string, first int, places ...letter.Place) {
	ctx, cfg, of := s.t.Context(), s.sink.ForTopics(topic), layout.Of(s.sink.Sink, topic)
	if of.HasManyTables() {
		s.addTxn(s.progressOf(topic), of.Mark(path), 0)
	}

	last := places[len(places)-1]
	batch := silver.Batch{Feed: progress.AppendedFeed(topic, last.Partition), Version: last.Offset + 1}
	if of.HasRawRecords() {
		batch = silver.Batch{Feed: cfg.BronzeTable(topic), Version: s.storeInBronze(topic, places...)}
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
func (s *rebuildScene) storeInBronze(topic string, places ...letter.Place) int64 {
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

func (s *rebuildScene) CanRequire(uint32) bool      { return s.versionErr == nil }
func (s *rebuildScene) Members() []ownership.Member { return make([]ownership.Member, 1) }

func (s *rebuildScene) Connector(name string) (ownership.Connector, error) {
	if name != s.sink.Name {
		return ownership.Connector{}, ownership.ErrNotFound
	}
	return s.sink.agreed, nil
}

func (s *rebuildScene) Validate(context.Context, string, rebuild.Patch) error { return nil }

func (s *rebuildScene) Store(_ context.Context, _ string, patch rebuild.Patch) error {
	s.play(s.whileStoring)
	if s.configErr == nil {
		s.sink = runningSink(rebuild.Patched(s.sink.agreed.Config, patch))
	}
	return s.configErr
}

// with returns the sink with other settings. An empty value removes one.
func (s *rebuildScene) with(settings string) *connector {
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

func (s *rebuildScene) newest() *delta.Snapshot { return expect.Must(s.table.Snapshot(s.t.Context())) }

// request takes the arguments of sluice table rebuild.
func (s *rebuildScene) request(arguments string) (rebuild.Answer, error) {
	has := func(flag string) bool { return strings.Contains(arguments, flag) }
	r := rebuild.Request{Settings: settingsIn(arguments), DryRun: has("--dry-run"), DropRows: has("--drop-rows"), Config: s}
	switch {
	case has("--undo"):
		return s.sink.UndoRebuild(s.t.Context(), s.node, s.newest(), r)
	case has("--cancel"):
		message, err := s.sink.CancelRebuild(s.t.Context(), s.node, s.newest(), s)
		return rebuild.Answer{Message: message}, err
	}

	return s.sink.Rebuild(s.t.Context(), s.node, s.newest(), r)
}

func (s *rebuildScene) submit(r lifecycle.Request) {
	expect.NoError(s.t, lifecycle.Submit(s.t.Context(), s.lake, s.table.Path(), r))
}

// begin does what a task does when it finds a request, and returns the directory of the new table.
func (s *rebuildScene) begin() string {
	s.submit(lifecycle.None)
	return expect.Must(silver.RequestRebuild(s.t.Context(), s.lake, s.table.Path()))
}

func (s *rebuildScene) raise(kind string) {
	s.board.Raise(notice.Notice{Key: rebuild.NoticeKey(kind, s.table.Path())})
}

func (s *rebuildScene) setReceipt(r rebuild.Receipt) {
	s.edit(func(p rebuildlog.Properties) { p.SetReceipt(r) })
}

func (s *rebuildScene) put(key string) { expect.NoError(s.t, s.lake.Put(s.t.Context(), key, nil)) }

// sceneEvents can happen to a filled scene.
var sceneEvents = map[string]func(*rebuildScene){
	"upgrading":   func(s *rebuildScene) { s.versionErr = errors.New("an older node") },
	"no leader":   func(s *rebuildScene) { s.configErr = errors.New("no leader") },
	"stopped":     func(s *rebuildScene) { s.sink.agreed.Target = ownership.TargetStopped },
	"blocked":     func(s *rebuildScene) { s.raise(rebuild.KindNeeded) },
	"abandoned":   func(s *rebuildScene) { s.raise(rebuild.KindAbandoned) },
	"rows lost":   func(s *rebuildScene) { s.raise("rows-lost") },
	"begun":       func(s *rebuildScene) { s.begin() },
	"given up":    func(s *rebuildScene) { s.submit(lifecycle.Cancel) },
	"replaced":    func(s *rebuildScene) { s.addTxn(s.table, rebuildlog.ReplacedApp+s.begin(), 1) },
	"refetched":   func(s *rebuildScene) { s.addTxn(s.table, "sluice/c/"+progress.RefetchedFeed("u"), 1) },
	"undoable":    func(s *rebuildScene) { s.setReceipt(rebuild.Receipt{UndoUntil: time.Now().Add(time.Hour)}) },
	"old receipt": func(s *rebuildScene) { s.setReceipt(rebuild.Receipt{}) },
	"filtered":    func(s *rebuildScene) { s.setReceipt(rebuild.Receipt{Rows: rebuild.Account{Filtered: 1}}) },
	"unmerged":    func(s *rebuildScene) { s.storeInBronze("t", letter.Place{Offset: 1}) },
	"skipped":     func(s *rebuildScene) { s.addTxn(s.progressOf("t"), "sluice/c/t/9", 5) },
	"zip missed": func(s *rebuildScene) {
		s.put(hiding.MissedPrefix(s.sink.Sink, config.OverrideKey("t", config.ExcludeKey), "zip") + "-s")
	},
	"zip found": func(s *rebuildScene) { s.put(hiding.FoundPrefix(s.sink.Sink, config.BronzeExcludeKey, "zip") + "t") },
	"imported": func(s *rebuildScene) {
		s.edit(func(p rebuildlog.Properties) { p[continued.Property] = continued.Origin{}.Encode() })
	},
	"finished": func(s *rebuildScene) {
		s.submit(lifecycle.None)
		s.edit(func(p rebuildlog.Properties) {
			origin := p.Order().Origin
			p.ForgetRebuilds()
			p.SetOrigin(origin)
		})
	},
	"no bronze of u": func(s *rebuildScene) {
		for o, err := range s.lake.List(s.t.Context(), "bronze/u/", "") {
			expect.NoError(s.t, errors.Join(err, s.lake.Delete(s.t.Context(), o.Key)))
		}
	},
	"no file of u": func(s *rebuildScene) {
		for f := range s.newest().Files() {
			if strings.Contains(f.Stats, `"n":4`) {
				expect.NoError(s.t, s.lake.Delete(s.t.Context(), s.table.Path()+"/"+f.Path))
			}
		}
	},
}

// play runs steps that are separated by semicolons: "put SETTINGS", "rebuild ARGUMENTS", or one of the sceneEvents. After "table PATH",
// steps and requests concern that table.
func (s *rebuildScene) play(history string) *rebuildScene {
	for step := range strings.SplitSeq(history, ";") {
		step = strings.TrimSpace(step)
		switch command, arguments, _ := strings.Cut(step, " "); command {
		case "":
		case "put":
			s.sink = s.with(arguments)
		case "table":
			s.table = expect.Must(delta.Open(s.t.Context(), s.lake, arguments))
		case "rebuild":
			_, err := s.request(arguments)
			expect.NoError(s.t, err)
		default:
			sceneEvents[step](s)
		}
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

// sceneCase has the settings of a filled scene, its history, the arguments of a request, and the result for wantText.
type sceneCase struct{ had, history, arguments, want string }

// wantWarnings checks the warning of each request, or its refusal.
func wantWarnings(t *testing.T, cases map[string]sceneCase) {
	t.Helper()

	for name, c := range cases {
		answer, err := newFilledScene(t, c.had).play(c.history).request(c.arguments)
		if err != nil {
			answer.Warning = "refused: " + err.Error()
			expect.Equal(t, errors.Is(err, ownership.ErrInvalid), true, name)
		}
		wantText(t, answer.Warning, c.want, name)
	}
}
