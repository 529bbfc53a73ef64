package checks

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// watcherWith returns the watcher of a table with the text columns a and b, for some words of the form key=value.
func watcherWith(t *testing.T, settings string) *Watcher {
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", config.SaltKey: "s"}
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}

	lake, text := mem.New("lake"), schema.Of(schema.String)
	options := delta.CreateOptions{Schema: schema.Schema{Fields: []schema.Field{{Name: "a", Type: text}, {Name: "b", Type: text}}}}

	m := &known.Table{Connector: "c", Path: "s", Columns: evolve.New(options.Schema, evolve.Policy{})}
	m.Config = expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"})).For("t")
	options.Configuration = map[string]string{table.PropBronze: strconv.FormatBool(m.Config.HasBronze("t"))}
	m.Snap = expect.Must(delta.Create(t.Context(), lake, "s", options)).Cached()
	m.State = mergestate.New()
	m.State.Topics = []mergestate.Topic{{Name: "t"}}
	return New(m, &notice.List{}, lake, "s", time.Now)
}

const (
	appends = "cdc.format=append "
	expires = appends + "silver.retention.ms=86400000 "
)

func TestTheFixForAnUnreadableTime(t *testing.T) {
	t.Parallel()

	const byDay = "silver.partition.by=day(a) "

	for _, c := range []struct{ settings, column, want string }{
		{appends, "a", ""},
		{appends + byDay, "a", "day(a_time)"},
		{appends + byDay + "silver.columns.computed={'c':1}", "a", "day(_kafka_timestamp)"},
		{appends + "silver.partition.by=day(a.at)", "a.at", "day(_kafka_timestamp)"},
		{appends + "silver.partition.by=a,day(a),day(b)", "a", "=a,day(a_time),day(b)"},
		{expires + byDay + "silver.retention.column=a", "a", "day(a_time)' silver.retention.column=a_time"},
		{expires + byDay + "silver.retention.column=b", "a", "day(a_time)"},
		{"silver.partition.by=day(a.at),b", "a.at", " silver.partition.by=b"},
	} {
		finding := mergestate.Finding{Subject: c.column, Text: calendarDigits, Values: []string{"e"}}
		_, repair := watcherWith(t, c.settings).describeUnreadable(finding)
		expect.Contains(t, repair, c.want, c)
	}
}

func TestEventsWithoutATimeReturnFromBronzeOrFromKafka(t *testing.T) {
	t.Parallel()

	for settings, fetches := range map[string]bool{expires: false, expires + "bronze.enabled=false": true} {
		wt := watcherWith(t, settings)
		_, repair := wt.describeUnset(mergestate.Finding{Subject: "former", Values: []string{"e"}})

		first, _, hasMore := strings.Cut(expect.WithoutAdvice(repair), " && sluice connector stop c")
		expect.Equal(t, first, wt.rebuild(), settings)
		expect.Equal(t, hasMore, fetches, settings)
	}
}

func TestALimitThatWasRaisedOnlyNeedsARebuild(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "silver.columns.max=200")
	_, repair := wt.describeColumnLimit(mergestate.Finding{Values: []string{"e", "199"}})
	command, _, _ := strings.Cut(repair, "\n#")
	expect.Equal(t, command, wt.rebuild())

	w := &decide.Work{Gatherer: gather.New(wt.table, time.Now())}
	w.State.Findings.Put(mergestate.Finding{Kind: kindColumnLimit, Values: []string{"e", "199"}})
	w.SurplusEvent = "later"
	wt.checkColumnLimit(w)
	expect.Prints(t, w.State.Findings[0].Values, "[later 200]")
}

func TestTheFormatsOfOrderedTexts(t *testing.T) {
	t.Parallel()

	for text, want := range map[string]textFormat{
		"":                            {},
		"123456789012345678":          {meansInteger, "18"},
		"1234567890123456789":         {meansFraction, "19"},
		"2025-01-31T10:00:00.5":       {meansISOTime, "0000-00-00T00:00:00"},
		"2025-01-31T10:00:00.5-02:00": {meansISOTime, "0000-00-00T00:00:00.0-02:00"},
	} {
		expect.Equal(t, formatOf(text, true), want, text)
	}

	expect.Equal(t, timePattern("2025/01/31 01:00 AM")+timePattern("2025/01/31 01:00 PM"), "")
}

func TestWhichNumbersLookLikeACalendar(t *testing.T) {
	t.Parallel()

	sent := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	for seconds, want := range map[int64]bool{1999123123: false, 2000010100: true, 2026123123: true, 2027010100: false} {
		expect.Equal(t, looksLikeCalendar(seconds*1e6, sent), want, seconds)
	}
}

func TestArraysWithPlaceholdersCountAsLostOnlyIfLarge(t *testing.T) {
	t.Parallel()

	for kind, want := range map[schema.Kind]bool{schema.String: false, schema.Binary: false, schema.Long: false, schema.Double: true} {
		small := connectors.Nested(schema.Array, []connectors.Value{connectors.NullValue(), connectors.Int(kind, 0)})
		large := connectors.Nested(schema.Array, slices.Repeat(small.Kids(), largeBytes/8))
		expect.Equal(t, wasLost(&small), want, kind)
		expect.Equal(t, wasLost(&large), true, kind)
	}

	for names, want := range map[[2]string]bool{{"wkb", "srid"}: true, {"wkb", "x"}: false, {"dimensions", "vector"}: true} {
		expect.Equal(t, exposes(schema.StructOf(schema.Field{Name: names[0]}, schema.Field{Name: names[1]})), want, names)
	}
}

func TestTheHiddenPartsOfEveryColumnAreNamed(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string]string{
		"silver.columns.mask=a.m,b.m silver.columns.exclude=a.e":   "a.e, a.m, b.m",
		"silver.columns.include=a.m,b.m":                           "some fields of a, some fields of b",
		"silver.columns.include=a,a.m,b.m silver.columns.mask=a.m": "a.m, some fields of b",
	} {
		expect.Equal(t, describeParts(watcherWith(t, settings).table, []string{"a", "b"}), want, settings)
	}
}

func TestEachListThatATopicReplacesHasItsNotice(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "silver.columns.mask=a silver.columns.exclude=b "+
		"topic.override.t.silver.columns.mask=c topic.override.t.silver.columns.exclude=d")
	expect.Equal(t, len(wt.lapseNotices()), 2)
}

func TestOldVersionsMatterWhileAColumnMayBeHidden(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string]string{
		"silver.columns.mask=b":                            "",
		"silver.columns.renames=b:a":                       "",
		"silver.columns.renames=b:a silver.columns.mask=b": "has hidden a",
	} {
		text, _ := watcherWith(t, settings).describeOldVersions(mergestate.Finding{Values: []string{"a"}})
		expect.Contains(t, text, want, settings)
	}
}

func TestAMaskedColumnIsTextWhateverItsDeclaredType(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "silver.columns.mask=a silver.columns.types=a:long,b:long")
	for k, want := range []bool{false, true} {
		_, differs := wt.configuredType(k)
		expect.Equal(t, differs, want, k)
	}
}

func TestASnapshotClearsOnlyTheNoticesOfItsTable(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "")
	other := notice.Key{Kind: kindChanged, Table: "other", Subject: subjectAdded + "a"}
	for _, key := range []notice.Key{other, wt.changeKey(subjectAdded + "a"), wt.changeKey(subjectRetyped + "a")} {
		wt.reporter.Raise(notice.Notice{Key: key})
	}

	wt.clearFilled(nil, &connectors.Shape{Names: []string{"a"}})
	expect.Equal(t, wt.reporter.Keys(kindChanged), []notice.Key{other})
}

func TestAnAppendedTableIsNeverAdvisedASnapshot(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, appends)
	for want, declared := range map[string]connectors.Declaration{"NULL.": {}, "its default.": {Default: connectors.Int(schema.Long, 0)}} {
		got := wt.explainAdded(drift.Change{Column: "a", Declared: declared}, &evolve.Column{Backfill: &evolve.Backfill{}})
		expect.Equal(t, wt.warnIfKeyless(got), explanation{what: "a was added", effect: "Older rows have " + want})
	}
}

func TestOnlyLostRowsExplainAnIncompleteTable(t *testing.T) {
	t.Parallel()

	of := func(kind string) notice.Notice { return notice.Notice{Kind: kind} }
	expect.Equal(t, explains(of(kindLostRows), of(audit.KindIncomplete)), true)
	expect.Equal(t, explains(of(kindTableRenamed), of(audit.KindIncomplete)), false)
	expect.Equal(t, explains(of(kindLostRows), of(kindCollide)), false)
}

func TestAParentThatBecomesTextNeedsNoFixForItsMembers(t *testing.T) {
	t.Parallel()

	f := mergestate.Finding{Text: `{"p":"string","p.m":"string","q":"string"}`, Values: []string{"e", ""}}
	_, repair := describeMembers(watcherWith(t, "silver.json.nested=struct").table, &evolve.Column{Source: "a"}, f)
	expect.Contains(t, repair, "a.p:string,a.q:string")
}

func TestWhichTextsHaveNoPlaceholder(t *testing.T) {
	t.Parallel()

	list := func(size int) string { return `["` + strings.Repeat("a", size-4) + `"]` }
	for text, want := range map[string]bool{
		`[1.5]`:              true,
		`[1]`:                false,
		`["1.5"]`:            false,
		`[1.5] x`:            false,
		`x [1.5]`:            false,
		`{"wkb":1}`:          true,
		`{"dimensions":1}`:   true,
		list(largeBytes):     true,
		list(largeBytes - 1): false,
	} {
		expect.Equal(t, wasLost(new(connectors.Text(text))), want, text)
	}
}

func TestTheHintForAFraction(t *testing.T) {
	t.Parallel()

	for kind, want := range map[schema.Kind]string{schema.Integer: fractionHint, schema.Long: fractionHint, schema.Date: ""} {
		expect.Equal(t, hint(schema.Of(kind), "1.5"), want, kind)
		expect.Equal(t, hint(schema.Of(kind), `"x"`), "", kind)
	}
}
