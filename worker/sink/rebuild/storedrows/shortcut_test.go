package storedrows

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/progress"
)

// A table has randomRows, of which the first plainRows have no odd values. A piece of firstBudget takes fewer than those.
const randomRows, plainRows, firstBudget = 512, 128, 32 << 10

// copyRig has an appended table of random events, which it copies.
type copyRig struct {
	*testing.T
	lake objstore.Bucket
	had  *config.Sink
	old  *delta.Snapshot
}

func (r *copyRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *copyRig) open(path string, cfg *config.Sink) *silver.Merger {
	m, err := silver.Open(r.Context(), silver.Options{Bucket: r.lake, Path: path, Connector: "c", Config: cfg})
	r.must(err)
	r.Cleanup(func() { r.must(m.Close(context.Background())) })
	return m
}

// randomEvent returns event i. The later ones sometimes have values that change a type, or do not fit it.
func randomEvent(random *rand.Rand, i int) string {
	usually := func(usual any, odd ...string) any {
		if i > plainRows && random.IntN(40) == 0 {
			return odd[random.IntN(len(odd))]
		}
		return usual
	}

	return fmt.Sprintf(`{"n":%d,"zip":%v,"At":%v,"shard":%v,"size":%v,"ok":%v,"user":%v}`, i,
		usually(fmt.Sprintf(`"0%d"`, random.IntN(999)), `"none"`, `""`, `null`, `7`),
		usually(fmt.Sprintf(`"%d-03-01T10:00:00Z"`, 1990+150*random.IntN(3)), `"yesterday"`, `null`),
		usually(random.IntN(5), `null`, `"x"`),
		usually(1234567, `0.5`),
		usually(i%3 == 0, `null`, `true,"late":1`),
		usually(fmt.Sprintf(`{"id":%d,"tags":[]}`, i%4), `{"id":1.5}`, `{"tags":[1]}`, `{"more":{"a":"b"}}`, `{}`, `null`, `3`))
}

func randomEventWithSchema(random *rand.Rand, i int) string {
	const fields = `[{"field":"n","type":"int32"},{"field":"zip","type":"string"},{"field":"shard","type":"int8"},` +
		`{"field":"At","type":"int64","name":"org.apache.kafka.connect.data.Timestamp"},{"field":"raw","type":"bytes"},` +
		`{"field":"user","type":"struct","fields":[{"field":"id","type":"int16"}]}]`
	return fmt.Sprintf(`{"schema":{"type":"struct","fields":%s},"payload":{"n":%d,"zip":"0%d","shard":%d,"At":%d,"raw":"AQI=",`+
		`"user":{"id":%d}}}`, fields, i, random.IntN(999), random.IntN(5), random.Int64N(3)*5e12, i%4)
}

func newCopyRig(t *testing.T, settings string, random *rand.Rand, event func(*rand.Rand, int) string) *copyRig {
	r := &copyRig{T: t, lake: mem.New("lake"), had: sinkWith(t, settings)}
	r.fill(randomRows, random, event)
	return r
}

// fill appends an even number of events to the old table, in two commits.
func (r *copyRig) fill(events int, random *rand.Rand, event func(*rand.Rand, int) string) {
	format, err := formats.Default().New(r.had.Format, cdc.OptionsOf(r.had))
	r.must(err)
	chain, err := r.had.Chain()
	r.must(err)

	decoder := smt.Wrap(format, chain)
	m := r.open("silver/t", r.had)
	var changes []connectors.Change
	for i := range events {
		record := &connectors.Record{Topic: "t", Offset: int64(i), TimestampMs: time.Now().UnixMilli(), Value: []byte(event(random, i))}
		record.Partition = random.Int32N(int32(1 + i/150)) // Some partitions begin late.
		decoded, err := decoder.Decode(nil, record)
		r.must(err)
		changes = append(changes, *decoded[0].Own())

		if len(changes) == events/2 {
			_, err := m.Merge(r.Context(), []silver.Batch{{ProgressKey: "bronze/t", Version: int64(i), Changes: changes}})
			r.must(err)
			changes = nil
			time.Sleep(time.Millisecond) // Files are copied in the order of their times.
		}
	}

	r.old = m.Snap
}

// source returns the old table for a rebuild in which bronze has every tenth record.
func (r *copyRig) source(cfg *config.Sink) *Source {
	s, err := NewSource(r.old, r.had, cfg, []string{"t"})
	r.must(err)
	s.InBronze = func(e admin.Event) bool { return e.Offset%10 == 9 }
	return s
}

// copied describes the result of a copy.
type copied struct {
	account apitypes.RebuildAccount
	// lines has the offsets, the columns and the rows.
	lines    []string
	bulkRows int64
	outdated int
}

func (r *copyRig) copy(s *Source, budget int64, hasShortcut bool) (c copied) {
	folder, err := admin.BeginRebuild(r.Context(), r.lake, "silver/t", nil)
	r.must(err)

	m := r.open("silver/t/"+folder, s.Config)
	reader := NewReader(s, slog.New(slog.DiscardHandler))
	if hasShortcut {
		reader.Layout = m.Layout
	}

	for m.Progress(progress.CopyPositionKey) != End {
		size := budget
		if hasShortcut && m.Snap == nil {
			size = min(budget, firstBudget)
		}

		batches, err := reader.Next(r.Context(), m.Progress, size)
		r.must(err)
		_, err = m.Merge(r.Context(), batches)
		if errors.Is(err, silver.ErrOutdated) {
			c.outdated++
			continue
		}
		r.must(err)

		_, err = m.Merge(r.Context(), batches) // as after a commit with an unknown outcome
		r.must(err)
		for _, b := range batches {
			for i := 0; b.Bulk != nil && i < len(b.Bulk.Parts); i++ {
				c.bulkRows += b.Bulk.Parts[i].Rows
			}
		}
	}

	r.must(m.Flush(r.Context()))
	c.account, err = Audit{Old: r.old, New: m.Snap, Moved: func() {}}.Account(r.Context())
	r.must(err)
	c.lines = r.describe(m.Snap)
	return c
}

func (r *copyRig) describe(s *delta.Snapshot) []string {
	lines := []string{fmt.Sprint(progress.Of(s, "").Appended())}
	for _, f := range s.Schema().Fields {
		if f.Name != lakeformat.ColRescued { // Widening stored rows adds it, even if no value needs it.
			lines = append(lines, f.Name+": "+f.Type.String())
		}
	}

	for batch, err := range rows.Scan(r.Context(), s, rows.Options{}) {
		r.must(err)
		for i := range int(batch.Record.NumRows()) {
			var values []string
			for k, f := range s.Schema().Fields {
				values = append(values, f.Name+"="+string(columnar.AppendTypedJSON(nil, columnar.ValueAt(batch.Record.Column(k), f.Type, i), f.Type)))
			}
			values = slices.DeleteFunc(values, func(v string) bool { return strings.HasSuffix(v, "=null") })
			slices.Sort(values)
			lines = append(lines, strings.Join(values, " "))
		}
	}

	slices.Sort(lines)
	return lines
}

// compare copies the table with and without the shortcut, and returns the first result.
func (r *copyRig) compare(settings string, budget int64) copied {
	cfg := sinkWith(r.T, settings)
	got, want := r.copy(r.source(cfg), budget, true), r.copy(r.source(cfg), 1<<30, false)
	if got.account != want.account || got.account.Copied != got.account.After {
		r.Fatalf("%s: the account is %#v, and without the shortcut %#v", settings, got.account, want.account)
	}

	for i := range want.lines {
		if got.lines[i] != want.lines[i] {
			r.Fatalf("%s: the table has\n%s\nand without the shortcut\n%s", settings, got.lines[i], want.lines[i])
		}
	}

	forecast, err := r.source(cfg).Forecast(r.Context(), false)
	r.must(err)
	if forecast.Filtered != want.account.Filtered || forecast.NewRetention != want.account.NewRetention {
		r.Fatalf("%s: the forecast is %#v, and the account %#v", settings, forecast, want.account)
	}
	return got
}

func TestShortcutCopiesLikeTheMerge(t *testing.T) {
	t.Parallel()
	for seed := range uint64(24) {
		random := rand.New(rand.NewPCG(seed, 0))
		perhaps := func(choices ...string) string {
			if random.IntN(2) == 0 {
				return ""
			}
			return choices[random.IntN(len(choices))] + " "
		}

		layout := func() string {
			return perhaps("json.nested=struct") + perhaps("compatibility=full") +
				perhaps("partition.by=shard", "partition.by=month(at)", "partition.by=year(At),shard")
		}

		had := layout() + perhaps("columns.types=zip:long", "columns.max=6", "columns.types=n:int")
		now := layout() +
			perhaps("columns.types=at:timestamp,zip:int", "columns.types=size:string,shard:string", "columns.types=user.id:string") +
			perhaps("columns.mask=zip,user.id", "columns.exclude=zip", "columns.renames=zip:code", "filter=int(after.n)%7!=3",
				"columns.computed={'m':int(after.n)+1}", "retention.ms=86400000 retention.column=at")
		event := randomEvent
		if seed%4 == 0 {
			event = randomEventWithSchema
		}

		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Log("the table had", had)
			newCopyRig(t, had, random, event).compare(now, 32<<10<<random.IntN(6))
		})
	}
}

func TestOrdinaryRowsTakeTheShortcut(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, "", rand.New(rand.NewPCG(1, 1)), randomEvent)
	for _, settings := range []string{"", "columns.types=at:timestamp", "partition.by=shard", "partition.by=day(at)", "columns.mask=zip"} {
		c := r.compare(settings, 1<<20)
		if c.bulkRows < c.account.Copied*3/4 {
			t.Errorf("%q: only %d of %d rows have taken the shortcut", settings, c.bulkRows, c.account.Copied)
		}
	}

	if c := r.compare("keys=n", 1<<20); c.bulkRows > 0 {
		t.Errorf("%d rows have bypassed the key index", c.bulkRows)
	}
}

func TestFilesAreWrittenAgainAfterATypeHasGrown(t *testing.T) {
	t.Parallel()
	event := func(_ *rand.Rand, i int) string {
		if i == randomRows-1 {
			return `{"user":{"id":1.5}}`
		}
		return `{"user":{"id":1}}`
	}

	if c := newCopyRig(t, "", rand.New(rand.NewPCG(1, 1)), event).compare("json.nested=struct", 1<<20); c.outdated != 1 {
		t.Errorf("%d merges have found their files outdated", c.outdated)
	}
}

func TestColumnsThatNoStepTouches(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]string{
		"":                       "",
		"columns.types=ZIP:long": "zip",
		"partition.by=day(at)":   "at",
		"retention.ms=86400000 retention.column=at": "at",
		"columns.mask=zip":                          "zip n at",
		"columns.types=zip:long,at:date":            "zip at",
		"json.nested=struct":                        "",
		"format.append.metadata=offset":             "zip n at",
		"columns.types=type(integer):long":          "zip n at",
	} {
		s, err := NewSource(emptyTable(t), sinkWith(t, ""), sinkWith(t, settings), []string{"t"})
		if err != nil {
			t.Fatal(err)
		}

		r := NewReader(s, nil)
		if got := strings.Join(pick(r.layout.shape.Names, r.touchedColumns()), " "); got != want {
			t.Errorf("%q touches %q, want %q", settings, got, want)
		}
	}
}

func TestContinuedStructIsCopiedAsAStruct(t *testing.T) {
	t.Parallel()
	r := &copyRig{T: t, lake: mem.New("lake"), had: sinkWith(t, "")}
	var old silver.OldTable
	old.Columns.Fields = []schema.Field{{Name: "user", Type: schema.StructOf(storedColumns.Fields[1:3]...), Nullable: true}}
	r.must(silver.Continue(t.Context(), silver.Options{Bucket: r.lake, Path: "silver/t", Connector: "c", Config: r.had}, old))
	r.fill(plainRows, rand.New(rand.NewPCG(1, 1)), func(*rand.Rand, int) string { return `{"user":{"n":7,"at":"2026-03-14T09:00:00Z"}}` })

	for _, settings := range []string{"columns.mask=user.n", "columns.types=user.n:string"} {
		text := strings.Join(r.compare(settings, 1<<20).lines, "\n")
		isStruct := strings.Contains(text, "user: struct<n: string, at: timestamp>") && strings.Contains(text, `user={"n":"`)
		if !isStruct || strings.Contains(text, "user.n") || strings.Contains(text, lakeformat.ColRescued) {
			t.Errorf("%s: the table ends with\n%s", settings, text[len(text)-600:])
		}
	}
}

func TestOnlyAConfirmedChangeOfTypesIsForecastFromASample(t *testing.T) {
	t.Parallel()
	const events, copiedRows = 60_000, 54_000
	r := &copyRig{T: t, lake: mem.New("lake"), had: sinkWith(t, "")}
	r.fill(events, rand.New(rand.NewPCG(1, 1)), func(*rand.Rand, int) string { return `{"n":1,"zip":"x"}` })

	for _, c := range []struct {
		further     string
		isConfirmed bool
		want        int64
	}{{"", false, copiedRows}, {"", true, sampleRows}, {"retention.ms=86400000", true, copiedRows}} {
		forecast, err := r.source(sinkWith(t, "columns.types=zip:long "+c.further)).Forecast(t.Context(), c.isConfirmed)
		r.must(err)
		if forecast.Unfit["zip"] != c.want || forecast.IsPartial != (c.want < copiedRows) {
			t.Errorf("%+v: the forecast is %#v", c, forecast)
		}
	}
}

func TestTheShortcutKeepsAnOffsetForEachPartitionThatAMergeHasSeen(t *testing.T) {
	t.Parallel()

	merged := counters{progress.AppendedKey("t", 0): 0, progress.AppendedKey("t", 1): 7, progress.AppendedKey("u", 1): -1}
	s := &shortcut{merged: merged.at, offsets: map[fold.PartKey]*nextOffset{}}
	for increment := range 2 {
		for _, key := range []fold.PartKey{{Topic: "t"}, {Topic: "t", Partition: 1}, {Topic: "u", Partition: 1}} {
			expect.Equal(t, s.knowsPartition(admin.Event{Topic: key.Topic, Partition: key.Partition}), key.Topic == "t" || increment > 0, key)
			expect.Equal(t, *s.last, nextOffset{key, merged.at(progress.AppendedKey(key.Topic, key.Partition))})
		}
	}
}

func TestAListPassesOnlyIfBothTablesKnowItsElements(t *testing.T) {
	t.Parallel()

	c := evolve.New(schema.Schema{}, evolve.Policy{InfersStructs: true})
	values := []connectors.Value{connectors.JSON(`["a"]`), connectors.JSON(`["b"]`), connectors.JSON(`[]`)}
	c.Observe(connectors.Row{Shape: &connectors.Shape{Names: []string{"old", "known", "guessed"}}, Values: values}, false)
	expect.Equal(t, hasSameType(&c.Schema.Fields[0], &c.Schema.Fields[1]), true)
	expect.Equal(t, hasSameType(&c.Schema.Fields[0], &c.Schema.Fields[2]), false)
}

func TestOnlyATableWithAllMetadataAndNoKeyHasAShortcut(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		settings string
		columns  []string
		want     bool
	}{
		"no key":           {"", metadataColumns, true},
		"a key":            {"keys=n", metadataColumns, false},
		"a missing column": {"", metadataColumns[:3], false},
	} {
		var options delta.CreateOptions
		for _, column := range c.columns {
			options.Schema.Fields = append(options.Schema.Fields, schema.Field{Name: column, Type: schema.Of(schema.String)})
		}

		r := &Reader{Source: &Source{}}
		r.Table = expect.Must(delta.Create(t.Context(), mem.New("lake"), "s", options)).Cached()
		r.Config = sinkWith(t, c.settings)
		r.Layout = func(string) *silver.Layout { return nil }
		expect.Equal(t, r.mayTakeShortcut(), c.want, name)
	}
}
