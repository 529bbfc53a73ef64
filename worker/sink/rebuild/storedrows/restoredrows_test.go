package storedrows

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

func layoutOfOne(column schema.Type, had, now smt.TransformConfig) *rowMapping {
	return newLayout(schema.Schema{Fields: []schema.Field{{Name: "a", Type: column}}}, []smt.TransformConfig{had}, now)
}

func TestOldTextBecomesJSONOnlyWhenStructsBegin(t *testing.T) {
	t.Parallel()

	structs := smt.TransformConfig{Structs: true}
	for _, c := range []struct {
		had, now smt.TransformConfig
		text     string
		want     bool
	}{
		{smt.TransformConfig{}, structs, `{"n":1}`, true},
		{smt.TransformConfig{}, structs, `[1]`, true},
		{smt.TransformConfig{}, structs, `[1] and more`, false},
		{smt.TransformConfig{}, structs, `1`, false},
		{smt.TransformConfig{}, structs, ``, false},
		{smt.TransformConfig{}, smt.TransformConfig{}, `[1]`, false},
		{structs, structs, `[1]`, false},
		{smt.TransformConfig{Structs: true, Unsure: true}, structs, `[1]`, true},
	} {
		got := layoutOfOne(schema.Of(schema.String), c.had, c.now).row([]connectors.Value{connectors.Text(c.text)}, "")
		expect.Equal(t, got.Values[0].IsJSON(), c.want, c)
	}

	expect.Equal(t, keepsType("a", []smt.TransformConfig{structs}, smt.TransformConfig{}), false)
	expect.Equal(t, keepsType("user", []smt.TransformConfig{{}}, smt.TransformConfig{Types: "n:long,user.id:long"}), false)
	expect.Equal(t, keepsType("user", []smt.TransformConfig{{}}, smt.TransformConfig{Types: "n:long"}), true)
	expect.Equal(t, keepsType("value", []smt.TransformConfig{{}}, smt.TransformConfig{Masks: []string{"mail"}}), false)
}

func TestADoubleKeepsTheTextOfItsEvent(t *testing.T) {
	t.Parallel()

	double := schema.Of(schema.Double)
	for f, want := range map[float64]string{999999: "", -1e6: "-1000000", 1e6 + 0.5: "", 1 << 53: "9007199254740992", 1e16: ""} {
		got := layoutOfOne(double, smt.TransformConfig{}, smt.TransformConfig{}).row([]connectors.Value{connectors.Float(f)}, "")
		expect.Equal(t, got.Values[0].Str, want, f)
	}

	list := connectors.Nested(schema.Array, []connectors.Value{connectors.Float(1.5), connectors.Float(2)})
	expect.Equal(t, string(appendJSON(nil, list, schema.ArrayOf(double))), "[1.5,2.0]")
}

func TestEveryRescuedValueReturnsToItsRow(t *testing.T) {
	t.Parallel()

	l := layoutOfOne(schema.ArrayOf(schema.Of(schema.Long)), smt.TransformConfig{}, smt.TransformConfig{})
	nearest := connectors.Nested(schema.Array, nil)

	got := l.row([]connectors.Value{nearest}, `{"a":"text","b":true,"c":false}`)
	expect.Equal(t, got.Values, []connectors.Value{nearest, connectors.Bool(true), connectors.Bool(false)})
	expect.Prints(t, got.Rescued(), "[{0 text}]")
	expect.Prints(t, got.Shape.Names, "[a b c]")
	expect.Prints(t, got.Shape.Types[1:], "[boolean boolean]")
	expect.Prints(t, l.row([]connectors.Value{nearest}, `{"b":1,"c":"2"}`).Shape.Types[1:], "[long string]")

	expect.Equal(t, needsSchema(evolve.Column{Form: connectors.FormDays}), true)
}

func TestOnlyAConversionThatCannotBeReversedIsALoss(t *testing.T) {
	t.Parallel()

	for kinds, want := range map[[2]schema.Kind]string{
		{schema.Float, schema.Double}:  "",
		{schema.Long, schema.Double}:   "rounded",
		{schema.String, schema.Double}: "007",
		{schema.Float, schema.Boolean}: "original form",
		{schema.String, schema.Date}:   "original form",
	} {
		expect.Contains(t, conversionLoss(schema.Of(kinds[0]), schema.Of(kinds[1])), want, kinds)
	}
}

// sourceOfEras merges a row for each of some settings, and returns the source of a copy with other settings.
func sourceOfEras(t *testing.T, now string, eras ...string) *Source {
	ctx, lake, cfg := t.Context(), mem.New("lake"), sinkWith(t, "")
	decoder := expect.Must(formats.Default().New(cfg.Format, cdc.Options{Config: cfg.Raw}))
	batch := silver.Batch{ProgressKey: "bronze/t", Version: 1}

	var configs admin.TransformConfigs
	for i, settings := range eras {
		r := &connectors.Record{Topic: "t", Offset: int64(i), TimestampMs: 1, Value: []byte(`{"at":"2001-02-03T04:05:06Z","a":1,"b":2}`)}
		batch.Changes = expect.Must(decoder.Decode(batch.Changes, r))
		until := map[string]int64{"t:0": r.Offset + 1}
		configs.Eras = append(configs.Eras, admin.Era{TransformConfig: sinkWith(t, settings).TransformConfig(), Until: until})
	}

	m := expect.Must(silver.Open(ctx, silver.Options{Bucket: lake, Path: "silver/t", Connector: "c", Config: cfg}))
	expect.Must(m.Merge(ctx, []silver.Batch{batch}))
	expect.NoError(t, m.Close(ctx))

	s := expect.Must(NewSource(expect.Must(delta.Open(ctx, lake, "silver/t")).Cached(), cfg, sinkWith(t, now), []string{"t"}))
	s.configs = configs
	s.InBronze = func(admin.Event) bool { return false }
	return s
}

func TestEveryEraAndEarlierTransformConfigHasItsMissingInputs(t *testing.T) {
	t.Parallel()

	s := sourceOfEras(t, "", "columns.mask=a", "columns.mask=b", "columns.mask=c")
	s.configs.Earlier = []smt.TransformConfig{{Masks: []string{"d"}}, {Masks: []string{"e"}}}

	var columns []string
	for _, missing := range expect.Must(s.MissingInputs(t.Context(), s.Config)) {
		columns = append(columns, missing.Column)
	}
	expect.Prints(t, columns, "[a d e b c]")
	expect.Prints(t, s.mayBeMasked(0), "[d e]")

	// Records of the first era have arrived during the later ones.
	s.configs.Eras[0].Late = -1
	s.configs.Eras[0].Unsure = true
	s.Config = sinkWith(t, "columns.mask=f")
	expect.Prints(t, s.mayBeMasked(0), "[d e b c f]")
	expect.Equal(t, len(s.lateMissingInputs(0, sinkWith(t, "filter=after.b==1&&after.c==1").TransformConfig())), 2)
}

func TestRowsAreStaleUnderANarrowerIncludeListOrStructs(t *testing.T) {
	t.Parallel()

	for settings, want := range map[[2]string]bool{
		{"", "columns.include=a"}:                    true,
		{"columns.include=a,b", "columns.include=a"}: true,
		{"columns.include=a", "columns.include=a,b"}: false,
		{"columns.include=a", ""}:                    false,
		{"", "json.nested=struct"}:                   true,
	} {
		expect.Equal(t, sourceOfEras(t, settings[1], settings[0]).IsStale(), want, settings)
	}
}

func TestAnyColumnOfAFilterMayBeUnknown(t *testing.T) {
	t.Parallel()

	s := sourceOfEras(t, "columns.computed={'made':1} filter=after.a==1&&after.made==1&&after.typo==1&&after.b==1", "")
	expect.Equal(t, s.UnknownFilterColumn(), "typo")
}

func TestANewKeyIsAFinalChange(t *testing.T) {
	t.Parallel()

	expect.Prints(t, expect.Must(sourceOfEras(t, "keys=a", "").FinalChanges(t.Context())), "[lack the events that repeat a key]")
}

func TestAFileWithoutStatisticsIsReadOrCountsAsOneRow(t *testing.T) {
	t.Parallel()

	s := sourceOfEras(t, "", "", "", "").Table
	uncounted := *slices.Collect(s.Files())[0]
	uncounted.Stats = ""
	expect.Equal(t, expect.Must(CountRows(t.Context(), s, &uncounted, &delta.Add{Path: "missing"})), 4)
}

func TestNoRowExpiresByAColumnThatTheTableLacks(t *testing.T) {
	t.Parallel()

	s := sourceOfEras(t, "", "", "").Table
	for columns, want := range map[[2]string]int64{{"missing", "at"}: 2, {"at", "missing"}: 0, {"at", ""}: 0} {
		old, next := rebuildlog.Retention{Ms: 1, Column: columns[0]}, rebuildlog.Retention{Ms: 1, Column: columns[1]}
		expect.Equal(t, expect.Must(CountExpiring(t.Context(), s, old, next)), want, columns)
	}
}

func TestNestedValuesSurviveACopy(t *testing.T) {
	t.Parallel()

	events := []string{
		`{"n":1234567,"user":{"id":1,"mail":"a","tags":[1,null]}}`,
		`{"n":2,"user":{"mail":"b"}}`,
	}
	r := &copyRig{T: t, lake: mem.New("lake"), had: sinkWith(t, "json.nested=struct")}
	r.fill(len(events), rand.New(rand.NewPCG(1, 1)), func(_ *rand.Rand, i int) string { return events[i] })

	for settings, parts := range map[string][]string{
		"":                                     {"user: string", `user="{\"id\":1,\"mail\":\"a\",\"tags\":[1,null]}"`, `user="{\"mail\":\"b\"}"`},
		"json.nested=struct":                   {`user={"id":1,"mail":"a","tags":[1,null]}`},
		"json.nested=struct filter=after.n==0": {"n: long", "user: struct<id: long, mail: string, tags: array<long>>"},
		"json.nested=struct columns.exclude=other,user.mail":       {"user: struct<id: long, tags: array<long>>"},
		"json.nested=struct columns.types=n:string,user.id:string": {`n="1234567"`, `user={"id":"1",`},
		"json.nested=struct columns.types=type(long):string":       {`n="1234567"`, "user: struct<"},
	} {
		text := strings.Join(r.copy(r.source(sinkWith(t, settings)), 1<<20, false).lines, "\n")
		for _, part := range parts {
			expect.Contains(t, text, part, settings)
		}
	}
}

func TestAnEventDeclaresWhatItsColumnsHaveLearnt(t *testing.T) {
	t.Parallel()

	quoted := func(text string) json.RawMessage { return json.RawMessage(strconv.Quote(text)) }
	long := schema.Of(schema.Long)
	columns := schema.Schema{Fields: []schema.Field{
		{Name: "a", Type: long, Metadata: map[string]json.RawMessage{evolve.MetaNames: quoted(`["a","b","c"]`)}},
		{Name: "day", Type: schema.Of(schema.Date), Metadata: map[string]json.RawMessage{evolve.MetaForm: quoted(connectors.FormDays)}},
	}}

	plain := newLayout(schema.Schema{Fields: columns.Fields[:1]}, []smt.TransformConfig{{}}, smt.TransformConfig{Structs: true})
	row := plain.row([]connectors.Value{connectors.NullValue()}, `{"more":12345678901234567890123}`)
	expect.Prints(t, row.Shape.Names, "[c more]")
	expect.Equal(t, row.Shape.Declared, map[string]connectors.Declaration{"c": {Type: long, Aliases: []string{"a", "b"}}})
	expect.Equal(t, row.Shape.Types, nil)
	expect.Prints(t, row.Rescued(), "[{1 12345678901234567890123}]")

	double := schema.Schema{Fields: []schema.Field{{Name: "a", Type: schema.Of(schema.Double), Nullable: true}}}
	columns.Fields[0].Metadata[evolve.MetaWiden] = quoted(fmt.Sprintf(`{"type":%q}`, double.String()))
	expect.Prints(t, newLayout(columns, nil, smt.TransformConfig{}).shape.Types, "[double date]", "a column waits for a wider type")

	typed := newLayout(columns, nil, smt.TransformConfig{}).only([]bool{false, true})
	shape := typed.row([]connectors.Value{connectors.NullValue()}, `{"day":"soon","more":1}`).Shape
	expect.Prints(t, []any{shape.Names, shape.Types, len(shape.Declared)}, "[[day more] [date long] 2]")
	expect.Equal(t, shape.Forms, []string{connectors.FormDays, ""})
}

func TestRescuedJSONBecomesNestedIfItFitsItsNewType(t *testing.T) {
	t.Parallel()

	list, fitting, unfit := schema.ArrayOf(schema.Of(schema.Long)), connectors.JSON("[1]"), connectors.JSON(`["x"]`)
	row := connectors.Row{
		Shape:  &connectors.Shape{Types: []schema.Type{schema.Of(schema.String), list, list, list}},
		Values: []connectors.Value{fitting, unfit, connectors.Text("[1]"), fitting},
	}

	restoreNested(row)
	expect.Equal(t, row.Values[:3], []connectors.Value{fitting, unfit, connectors.Text("[1]")})
	expect.Equal(t, row.Values[3].Kind, schema.Array)
}

func TestAPartOfALayoutHasItsOwnShapesAndJSONColumns(t *testing.T) {
	t.Parallel()

	whole := newLayout(storedColumns, []smt.TransformConfig{{}}, smt.TransformConfig{Structs: true})
	expect.Prints(t, whole.row(make([]connectors.Value, 3), `{"more":1}`).Shape.Names, "[zip n at more]")

	part := whole.only([]bool{false, true, false})
	expect.Prints(t, part.row(make([]connectors.Value, 1), `{"more":1}`).Shape.Names, "[n more]")
	expect.Equal(t, part.findsJSON, []bool{false})
}

func TestARescuedObjectReplacesThePartOfItThatWasStored(t *testing.T) {
	t.Parallel()

	c := evolve.New(schema.Schema{}, evolve.Policy{InfersStructs: true})
	c.Observe(connectors.Row{Shape: &connectors.Shape{Names: []string{"a"}}, Values: []connectors.Value{connectors.JSON(`[{"n":1}]`)}}, false)
	l := newLayout(c.Schema, nil, smt.TransformConfig{Structs: true})
	stored, _ := c.ReadJSON(0, `[{"n":1},7]`)

	for rescued, want := range map[string]string{"": `[{"n":1},null]`, `{"a":[{"n":1},7]}`: `[{"n":1},7]`} {
		row := l.row([]connectors.Value{stored}, rescued)
		expect.Equal(t, row.Values[0].Str, want)
		expect.Equal(t, len(row.Rescued()), 0)
	}
}

func TestANullElementOfAListStaysNull(t *testing.T) {
	t.Parallel()

	for _, kind := range []schema.Kind{schema.Struct, schema.Double} {
		expect.Equal(t, string(appendJSON(nil, connectors.NullValue(), schema.Of(kind))), "null", kind)
	}
}

func TestAColumnThatATableLacksIsNull(t *testing.T) {
	t.Parallel()

	expect.Equal(t, new(storedRow).value(-1), connectors.NullValue())
}
