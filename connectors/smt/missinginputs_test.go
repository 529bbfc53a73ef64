package smt

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

// settingsOf parses settings that are separated by semicolons. A name without a dot is one of silver.columns. Transforms and predicates
// are listed in the order of their types.
func settingsOf(text string) map[string]string {
	settings := map[string]string{saltKey: "s", "cdc.format": "append"}
	for setting := range strings.SplitSeq(text, ";") {
		key, value, _ := strings.Cut(strings.TrimSpace(setting), "=")
		if !strings.Contains(key, ".") && key != lakeformat.GeneratedColumnsKey && key != destination.Key {
			key = "silver.columns." + key
		}
		settings[key] = value

		if parts := strings.Split(key, "."); len(parts) == 3 && parts[2] == "type" {
			settings[parts[0]] += "," + parts[1]
		}
	}

	return settings
}

// For single comparisons, a filter is narrower exactly if no number passes it and fails the other.
func TestNarrowerComparisonsAgreeWithArithmetic(t *testing.T) {
	t.Parallel()

	passes := map[string]func(int) bool{"after.n in [2, 4]": func(n int) bool { return n == 2 || n == 4 }}
	for _, k := range []int{2, 4} {
		for operator, signs := range map[string][]int{"<": {-1}, "<=": {-1, 0}, "==": {0}, "!=": {-1, 1}, ">=": {0, 1}, ">": {1}} {
			passes[fmt.Sprint("after.n ", operator, " ", k)] = func(n int) bool { return slices.Contains(signs, cmp.Compare(n, k)) }
		}
	}

	for a := range passes {
		for b := range passes {
			isWider := slices.ContainsFunc([]int{1, 2, 3, 4, 5}, func(n int) bool { return passes[a](n) && !passes[b](n) })
			expect.Equal(t, isNarrower(a, b), !isWider, a, b)
		}
	}
}

func TestEveryPartOfAFilterDecidesWhetherItIsNarrower(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		filter, than string
		want         bool
	}{
		{"after.b", "after.a && after.b", false},
		{"after.a", "after.a && after.b", false},
		{"after.a || after.b", "after.b", false},
		{"after.a || after.b", "after.a", false},
		{"after.b && after.a", "after.a && after.b", true},
		{"after.n == 1 || after.n == 2", "after.n < 3", true},
		{"after.n > 5", "after.n > 5.0", true},
		{"after.n in after.list", "after.n > 5", false},
		{"after.n == after.m", "after.n != 5", false},
		{"after.n == null", "after.n > 5", false},
		{"after.n == timestamp(after.m)", "after.n != 5", false},
	} {
		expect.Equal(t, isNarrower(c.filter, c.than), c.want, c)
	}
}

func TestWhatStoredRowsLack(t *testing.T) {
	t.Parallel()

	const doubled = "computed={'a': after.a * 2, 'b': after.b * 2}"

	for _, c := range []struct {
		had, now string
		want     []string
	}{
		{doubled, "", []string{"computed values of a", "computed values of b"}},
		{doubled, "exclude=a", []string{"computed values of b"}},
		{"mask=a; include=a,b", "", []string{"hashes of a", "only the columns"}},
		{"types=a:timestamp(ms),b:timestamp(ms)", "types=a:timestamp(s),b:timestamp(s)", []string{"have a as", "have b as"}},
		{"types=a:timestamp(ms)", "types=a:timestamp", nil},
		{"mask=a", "mask=a; silver.filter=size(after) > 1", []string{"the hidden columns"}},
		{"include=a", "include=a; silver.filter=size(after) > 1", []string{"the hidden columns"}},
		{"", "silver.filter=size(after) > 1", nil},
		{"mask=a", "mask=a; silver.filter=after[after.b].c == 1", []string{"the hidden columns"}},
		{"mask=a", "mask=a; silver.filter=after.a['b'] == 1 && after.a[0].c == 1", []string{"values of a.b,", "values of a.c,"}},
		{"mask=a.b", "mask=a.b; silver.filter=after.a['c'] == 1", nil},
		{"include=a", "include=a; silver.filter=after.a.b == 1", nil},
		{"", "silver.filter=after.a.exists(key, key == 1)", nil},
		{"exclude=c", "exclude=c; computed={'c': after.a}; silver.filter=after.c == 1", nil},
		{"mask=a; computed={'c': after.a}", "mask=a; computed={'c': after.a}; types=b:long", nil},
		{"exclude=at; silver.partition.by=day(at)", "exclude=at; silver.partition.by=day(at)", nil},
		{"exclude=at; silver.partition.by=day(at)", "exclude=at; silver.partition.by=k,hour(at)", []string{"the values of at"}},
		{"exclude=k", "exclude=k; silver.partition.by=k", []string{"the values of k"}},
		{"computed={'c': after.a}", "", nil},
		{"types=a:timestamp(ms),b:timestamp", "types=b:timestamp(s)", nil},
		{"mask=a", "renames=a:b; mask=b", nil},
		{"mask=a", "renames=a:b; include=b", []string{"hashes of a"}},
		{"", "format.append.split=", nil},
		{"", "silver.filter=key.id == 1 && database == 'a' && schema == 'b' && table == 'c'", []string{"key", "database", "schema", "table"}},
		{"mask=a; computed={'c': after.a}", "mask=a; computed={'d': after.a}", []string{"the computed column d"}},
		{"mask=a", "mask=a; computed={'c': after.b}; silver.filter=after.a == 1", []string{"values of a"}},
		{"mask=c; computed={'c': after.b}", "mask=c; computed={'c': after.b}; silver.filter=after.c == 1", []string{"values of c"}},
		{"", "format.append.metadata=key:k,offset,header.trace:h", []string{"column k", "column h"}},
	} {
		got := TransformConfigOf(settingsOf(c.had)).MissingInputs(TransformConfigOf(settingsOf(c.now)))
		expect.Equal(t, len(got), len(c.want), c, got)

		for i := range min(len(got), len(c.want)) {
			expect.Contains(t, got[i].Text, c.want[i], c)
		}
	}
}

func TestWhatBecomesOfAStoredRow(t *testing.T) {
	t.Parallel()

	hash := fmt.Sprintf(`"%x"`, sha256.Sum256([]byte("ssecret")))
	const derived = "mask=c,d; computed={'c': after.a, 'd': after.a}"
	const hiddenTime = "exclude=at; silver.partition.by=month(at)"

	for _, c := range []struct{ had, now, row, want string }{
		{"silver.partition.by=day(a),k,day(b)", "", `{"a_day":1,"k":2,"b_day":3}`, "k=2"},
		{"", "silver.partition.by=day(a),day(b)", `{"a":null,"b":null}`, "a=null b=null a_day=null b_day=null"},
		{"mask=a; types=a:long", "mask=a; types=a:long,b:long", `{"a":` + hash + `,"b":"07"}`, "a=# b=7"},
		{derived, derived + "; types=c:long,d:long", `{"a":1,"c":` + hash + `,"d":` + hash + `}`, "a=1 c=# d=#"},
		{"mask=a.b,a.c", "mask=a.b,a.c", `{"a":{"b":` + hash + `,"c":"secret"}}`, `a={"b":"#","c":"#"}`},
		{"types=a.b:long", "", `{"a":{"b":1},"a.b":1}`, `a={"b":1}`},
		{"types=a.b:long", "", `{"a":{},"a.b":null}`, "a={}"},
		{"types=a.b:long", "", `{"a":{},"a.b":1}`, "a={} a.b=1"},
		{"types=a.b.c:long", "", `{"a.b":{"c":1},"a.b.c":1}`, `a.b={"c":1}`},
		{"", "mask=m; exclude=e", `{"value":[{"m":"secret","e":1}],"n":null}`, `value=[{"m":"#"}] n=null`},
		{"", "exclude=e", `{"value":[{"e":1}],"n":1}`, `value=[{"e":1}] n=1`},
		{"", "exclude=e; format.append.metadata=topic:t", `{"n":null,"value":[{"e":1}]}`, "n=null value=[{}] t=orders"},
		{"", "format.append.metadata=key:k,topic:t", `{"a":1}`, "a=1 t=orders"},
		{"computed={'a': after.a * 2}", "", `{"a":4}`, "a=4"},
		{"computed={'c': string(after.a)}", "computed={'c': string(after.a)}; types=a:long", `{"a":"07","c":"07"}`, "a=7 c=7"},
		{"computed={'c': after.a}; types=c:long", "computed={'c': after.a}; types=c:long", `{"a":"07","c":"07"}`, "a=07 c=07"},
		{"mask=a; types=a:binary", "mask=a; types=a:binary", `{"a":` + hash + `}`, "a=#"},
		{hiddenTime, hiddenTime + "; types=at_month:long", `{"at":null,"at_month":"2025-12"}`, "at=null at_month=2025-12"},
		{"types=a.b:long,a.c:long", "", `{"a":{"b":1,"c":2,"d":3},"a.b":1,"a.c":2,"a.d":4}`, `a={"b":1,"c":2,"d":3} a.d=4`},
		{"types=a.b.c:long", "", `{"a":{"b":{"c":1}},"a.b.c":1}`, `a={"b":{"c":1}}`},
		{"types=a.b:long", "", `{"a":{},"a.b":1e999}`, "a={} a.b=null rescued=1e999"},
		{"silver.keys=a.b; exclude=a", "exclude=a", `{"a":{"b":2},"a.b":1}`, `a={"b":2} a.b=1`},
		{"mask=m", "mask=m", `{"value":[{"m":` + hash + `},{"m":"secret"}]}`, `value=[{"m":"#"},{"m":"#"}]`},
		{"", "exclude=e", `{"n":null}`, "n=null"},
		{"silver.partition.by=k", "exclude=e", `{"value":[{"e":1}],"k":1}`, "value=[{}] k=1"},
		{"computed={'c': 1, 'd': 2}", "exclude=e; computed={'c': 3, 'd': 4}", `{"value":[{"e":1}],"c":1,"d":2}`, "value=[{}] c=3 d=4"},
		{"", "exclude=e; format.append.metadata=topic:t,partition:p", `{"value":[{"e":1}]}`, "value=[{}] t=orders p=3"},
		{"", generatedYear, `{"at":"2025-12-31","year":2026}`, "at=2025-12-31 year=2026"},
		{"", "format.append.metadata=topic:t,offset:o,partition:p", `{"t":"own","p":null}`, "t=own p=3 o=0"},
	} {
		now := settingsOf(c.now)
		stored := expect.Must(NewStored(now, TransformConfigOf(settingsOf(c.had)), nil))
		expect.Equal(t, now, settingsOf(c.now), "the caller's configuration")

		row := &connectors.Change{Record: &connectors.Record{Topic: "orders", Partition: 3}, Op: connectors.Insert, After: plainRow(t, c.row)}
		expect.Equal(t, expect.Must(stored.Apply(row)), true, c)
		expect.Equal(t, shown(row.After), c.want, c)
	}

	_, err := NewStored(settingsOf("mask=a; silver.filter=after.a == 1"), TransformConfig{Masks: []string{"a"}}, nil)
	expect.Error(t, err, "lack the original values of a")
}

func TestAStoredRowHasOnlyTheMetadataOfItsRecord(t *testing.T) {
	t.Parallel()

	expect.Equal(t, partOf(&connectors.Record{Offset: -1}, props.MetadataPartition), connectors.NullValue())
	expect.Equal(t, partOf(&connectors.Record{TimestampMs: -1}, props.MetadataTimestamp), connectors.NullValue())

	for _, ms := range []int64{0, 7} {
		expect.Equal(t, partOf(&connectors.Record{TimestampMs: ms}, props.MetadataTimestamp), connectors.Int(schema.Timestamp, ms*1000))
	}
}

func TestOnlySixtyFourHexadecimalDigitsAreAMask(t *testing.T) {
	t.Parallel()

	for end, want := range map[string]bool{"09af": true, "09a": false, "09aff": false, "09a/": false, "09a:": false, "09ag": false} {
		expect.Equal(t, isMask(connectors.Text(strings.Repeat("0", 60)+end)), want, end)
	}
}

// rebuilt returns what becomes of stored rows.
func rebuilt(had TransformConfig, now string, stored ...connectors.Row) (results []connectors.Row) {
	steps := expect.Must(NewStored(settingsOf(now), had, nil))
	for _, row := range stored {
		c := &connectors.Change{Record: &connectors.Record{}, Op: connectors.Insert, After: row}
		expect.Must(steps.Apply(c))
		results = append(results, c.After)
	}
	return results
}

func TestRescuedTextsOfStoredRowsFollowTheirColumns(t *testing.T) {
	t.Parallel()

	got := rebuilt(TransformConfig{Computed: "{'c': 1}"}, "", plainRow(t, `{"n":1,"c":1e997,"a":1e998,"b":1e999}`),
		plainRow(t, `{"c":1,"n":2}`))
	expect.Equal(t, got[0].Rescued(), []connectors.Rescued{{Column: 1, Text: "1e998"}, {Column: 2, Text: "1e999"}})
	expect.Equal(t, shown(got[1]), "n=2")
}

func TestEachStoredValueIsMaskedOnce(t *testing.T) {
	t.Parallel()

	hash := MaskOf("secret", "s")
	rescued := plainRow(t, `{"a":null,"b":null,"c":null}`)
	rescued.SetRescued([]connectors.Rescued{{Column: 0, Text: "secret"}, {Column: 1, Text: hash}, {Column: 2, Text: hash}})
	expect.Equal(t, shown(rebuilt(TransformConfig{Masks: []string{"a", "b"}}, "mask=a,b", rescued)[0]), "a=# b=# c=null rescued=#")

	const nested = "mask=s.m,l.m; types=s.n:long"
	asText := typedRow("s:struct<m:string,n:int>,l:list<struct<m:string>>", connectors.Text(`{"m":"secret","n":"x"}`),
		connectors.Text(`[{"m":"secret"}]`))
	expect.Equal(t, shown(rebuilt(TransformConfig{}, nested, asText)[0]), `s={"m":"#","n":"x"} l=[{"m":"#"}]`, "JSON in place of a struct")

	older := rebuilt(TransformConfig{Masks: []string{"a"}, Unsure: true}, "mask=a; types=a:long", plainRow(t, `{"a":"07"}`))[0]
	expect.Equal(t, shown(older), "a="+MaskOf("7", "s"), "a row that predates the mask")

	likeAHash := inserted(t, "mask=a.b", plainRow(t, `{"a":{"b":"`+hash+`"}}`))
	expect.Equal(t, shown(likeAHash), `a={"b":"`+MaskOf(hash, "s")+`"}`, "a new event")

	wrapper := plainRow(t, `{"schema":1,"payload":{"m":"`+hash+`"}}`)
	expect.Equal(t, shown(rebuilt(TransformConfig{Masks: []string{"m"}}, "mask=m; destinations={}", wrapper)[0]), `schema=1 payload={"m":"#"}`)
}

func TestRebuiltRowsHaveTheTypesOfTheirNewValues(t *testing.T) {
	t.Parallel()

	wrapped := typedRow("n:long,value:list<struct<m:long,e:long>>", connectors.NullValue(), connectors.NullValue())
	expect.Prints(t, rebuilt(TransformConfig{}, "mask=m; exclude=e", wrapped)[0].Shape.Types, "[long array<struct<m: string>>]")

	got := rebuilt(TransformConfig{}, "format.append.metadata=topic:own,partition:p", plainRow(t, `{"own":1}`))[0]
	expect.Equal(t, got.Shape.Declared, map[string]connectors.Declaration{"p": {Type: schema.Of(schema.Integer)}})
}
