package silver_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/worker/silver"
)

// configured reads a connector's configuration, given as lines of key=value, and makes its decoder as a worker does.
func configured(t *testing.T, lines string) (func(*config.Sink), connectors.Decoder) {
	t.Helper()
	props := map[string]string{
		"name":            "c",
		"connector.class": "LakehouseSink",
		"topics":          "t",
		"lake.url":        "mem://lake",
		"cdc.format":      "debezium",
	}

	for l := range strings.Lines(lines) {
		if k, v, ok := strings.Cut(strings.TrimSpace(l), "="); ok {
			props[k] = v
		}
	}

	conf, err := config.Parse(props, config.Defaults{})
	if err != nil {
		t.Fatal(err)
	}
	chain, err := conf.Chain()
	if err != nil {
		t.Fatal(err)
	}

	d, err := formats.Default().New(conf.Format, cdc.OptionsOf(conf))
	if err != nil {
		t.Fatal(err)
	}
	return func(k *config.Sink) { *k = *conf }, smt.Wrap(d, chain)
}

// TestSettingsTogether combines settings that affect the same event: in both merge modes, as current rows and as histories,
// event by event and in one batch.
func TestSettingsTogether(t *testing.T) {
	t.Parallel()
	row := func(pos int, snapshot, op, id, before, after string) string {
		key := ""
		if id != "" {
			key = `{"id":` + id + `}`
		}
		change := cdctest.Event{Op: op, Before: before, After: after, Snapshot: snapshot, Pos: pos, TsMs: 1773480413000 + int64(pos)}
		return key + "|" + change.String()
	}

	load := func(op, minute, pos string, data string) string {
		at := ""
		if pos != "" {
			at = `,"commit-timestamp":"2026-03-14T09:0` + minute + `:00.000000Z","stream-position":"mysql-bin.000001:` + pos + `:0"`
		}
		return `|{"data":` + data + `,"metadata":{"timestamp":"2026-03-14T09:0` + minute + `:00.000000Z","record-type":"data","operation":"` +
			op + `","schema-name":"s","table-name":"t"` + at + `}}`
	}

	for name, c := range map[string]struct {
		set    string
		events []string
		want   []string
		only   int // silver.scd.type
	}{
		"an update that takes the key along out of the filter": {"silver.keys=k\nsilver.filter=after.a < 5", []string{
			row(1, "false", "c", "1", "null", `{"id":1,"k":"x","a":1}`),
			row(2, "false", "c", "2", "null", `{"id":2,"k":"z","a":1}`),
			row(3, "false", "u", "1", `{"id":1,"k":"x","a":1}`, `{"id":1,"k":"y","a":9}`),
		}, []string{`{"a":1,"id":2,"k":"z"}`}, 0},
		"an older row that is not in the filter": {"silver.sequence.by=v\nsilver.filter=after.a < 5", []string{
			row(1, "false", "c", "1", "null", `{"id":1,"a":1,"v":5}`),
			row(2, "false", "u", "1", "null", `{"id":1,"a":9,"v":3}`),
		}, []string{`{"a":1,"id":1,"v":5}`}, 0},
		"the last row of a snapshot is not in the filter": {"silver.filter=after.a < 5", []string{
			row(1, "false", "c", "1", "null", `{"id":1,"a":1}`),
			row(2, "false", "c", "9", "null", `{"id":9,"a":1}`),
			row(900, "first", "r", "1", "null", `{"id":1,"a":2}`),
			row(900, "last", "r", "2", "null", `{"id":2,"a":9}`),
		}, []string{`{"a":2,"id":1}`}, 0},
		"the last row of a snapshot without key is not in the filter": {"silver.filter=after.a < 5", []string{
			row(1, "false", "c", "", "null", `{"id":1,"a":1}`),
			row(2, "false", "c", "", "null", `{"id":9,"a":1}`),
			row(900, "first", "r", "", "null", `{"id":1,"a":1}`),
			row(900, "last", "r", "", "null", `{"id":2,"a":9}`),
		}, []string{`{"a":1,"id":1}`}, 0},
		"a row loaded once more that is not in the filter": {"cdc.format=dms\nsilver.keys=id\nsilver.filter=after.a < 5", []string{
			load("load", "1", "", `{"id":1,"a":9}`),
			load("update", "2", "10", `{"id":1,"a":1}`),
			load("load", "1", "", `{"id":1,"a":9}`),
		}, []string{`{"a":1,"id":1}`}, 0},
		"null updates that change the key": {"silver.keys=k\nsilver.ignore.null.updates=true", []string{
			row(1, "false", "c", "1", "null", `{"id":1,"k":"x","a":1}`),
			row(2, "false", "u", "1", `{"id":1,"k":"x","a":1}`, `{"id":1,"k":"y","a":null}`),
		}, []string{`{"a":1,"id":1,"k":"y"}`}, 0},
		"an update without a value comes before the row": {"silver.ignore.null.updates=true", []string{
			row(1, "false", "c", "2", "null", `{"id":2,"a":2,"b":2}`),
			row(5, "false", "u", "1", "null", `{"id":1,"a":null,"b":5}`),
			row(2, "false", "c", "1", "null", `{"id":1,"a":1,"b":1}`),
		}, []string{`{"a":1,"b":5,"id":1}`, `{"a":2,"b":2,"id":2}`}, 0},
		"a soft delete of a row that was never in the filter": {"silver.delete.mode=soft\nsilver.filter=after.a < 5", []string{
			row(1, "false", "c", "1", "null", `{"id":1,"a":1}`),
			row(2, "false", "c", "2", "null", `{"id":2,"a":9}`),
			row(3, "false", "d", "2", `{"id":2,"a":9}`, "null"),
		}, []string{`{"a":1,"id":1}`}, 1},
		"a soft delete of a row with ignored nulls": {"silver.delete.mode=soft\nsilver.ignore.null.updates=true", []string{
			row(1, "false", "c", "1", "null", `{"id":1,"a":1}`),
			row(2, "false", "u", "1", "null", `{"id":1,"a":null}`),
			row(3, "false", "d", "1", `{"id":1,"a":null}`, "null"),
		}, []string{`{"a":1,"id":1}`}, 1},
		"columns that the format leaves out are not dropped": {"cdc.format=dms\nsilver.keys=id\nschema.evolution.drop=reject", []string{
			load("load", "1", "", `{"id":1,"a":9,"b":1}`),
			load("update", "2", "10", `{"id":1,"a":1}`),
		}, []string{`{"a":1,"b":null,"id":1}`}, 0},
		"a key that grows is in no list of columns": {"silver.columns.include=a", []string{
			row(1, "false", "c", "7", "null", `{"id":7,"a":1}`),
			row(2, "false", "c", "18446744073709551615", "null", `{"id":18446744073709551615,"a":2}`),
		}, []string{`{"a":1,"id":"7"}`, `{"a":2,"id":"18446744073709551615"}`}, 0},
		"an order by columns does not apply to rows without key": {"silver.sequence.by=v", []string{
			row(1, "false", "c", "", "null", `{"a":1,"v":5}`),
			row(2, "false", "u", "", `{"a":1,"v":5}`, `{"a":2,"v":3}`),
			row(3, "false", "c", "", "null", `{"a":3,"v":1}`),
			row(4, "false", "d", "", `{"a":3,"v":1}`, "null"),
		}, []string{`{"a":2,"v":3}`}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for n := range 8 {
				scd := 1 + n%2
				mode := []string{"deletion-vectors", "copy-on-write"}[n/2%2]
				alone := n/4 == 0
				if c.only != 0 && c.only != scd {
					continue
				}

				set, dec := configured(t, fmt.Sprintf("%s\nsilver.scd.type=%d\nsilver.merge.mode=%s", c.set, scd, mode))
				x := newBench(t, set)
				var in []connectors.Change
				for i, e := range c.events {
					key, value, _ := strings.Cut(e, "|")
					r := &connectors.Record{Topic: "t", Offset: int64(i), TimestampMs: int64(i), Value: []byte(value)}
					if key != "" {
						r.Key = []byte(key)
					}

					var err error
					in, err = dec.Decode(in, r)
					if err != nil {
						t.Fatal(err)
					}

					if alone {
						x.merge(in...)
						x.reopen(set)
						in = nil
					}
				}

				if !alone {
					x.merge(in...)
				}
				if len(x.letters) > 0 {
					t.Fatalf("scd %d, %s, alone %t: %s", scd, mode, alone, x.letters[0].Reason)
				}
				x.wantCurrent(scd, c.want...)
			}
		})
	}
}

// Changing a key's mask or salt changes the key: existing rows would not be found and would be duplicated.
func TestMasksOfKeysStay(t *testing.T) {
	t.Parallel()
	const salt = "silver.columns.mask.salt=pepper\n"
	for _, c := range []struct {
		keyed         bool
		before, after string
		refused       bool
	}{
		{true, "", "silver.columns.mask=id\n" + salt, true},
		{true, "silver.columns.mask=id\n" + salt, "", true},
		{true, "silver.columns.mask=id\n" + salt, "silver.columns.mask=id\nsilver.columns.mask.salt=other", true},
		{true, "silver.columns.mask=id\n" + salt, "silver.columns.mask=id,a\n" + salt, false},
		{true, "", "silver.columns.mask=a\n" + salt, false},
		{false, "", "silver.columns.mask=a\n" + salt, true},
		{false, "", "silver.columns.mask=A.pin\n" + salt, true},
		{false, "", "silver.columns.mask=old\nsilver.columns.renames=old:a\n" + salt, true},
		{false, "", "silver.columns.mask=other\n" + salt, false},
		{false, "silver.columns.mask=other\n" + salt, "", false},
		{false, "silver.columns.mask=other\n" + salt, "silver.columns.mask=other\nsilver.columns.mask.salt=other", false},
		{false, "silver.columns.mask=a,other\n" + salt, "silver.columns.mask=a\n" + salt, false},
		{false, "silver.columns.mask=a,other\n" + salt, "silver.columns.mask=other\n" + salt, true},
		{false, "silver.columns.mask=a,other\n" + salt, "silver.columns.mask=a\nsilver.columns.mask.salt=other", true},
	} {
		set, _ := configured(t, c.before)
		x := newBench(t, set)
		row := rec(cOp, 1, 1, "a", text("x"))
		if !c.keyed {
			row.Key = connectors.Row{}
		}

		x.merge(row)
		var conf config.Sink
		set, _ = configured(t, c.after)
		set(&conf)
		if _, err := openErr(x.b, &conf); errors.Is(err, silver.ErrConfig) != c.refused || (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
