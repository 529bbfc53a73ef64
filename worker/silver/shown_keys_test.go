package silver_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver"
)

// withShownIDs returns changes whose rows have other IDs, and whose keys are the same.
func withShownIDs(in []connectors.Change, show func(id int64) int64) []connectors.Change {
	out := slices.Clone(in)
	for i := range out {
		for _, row := range []*connectors.Row{&out[i].After, &out[i].Before} {
			if at := row.Shape.Index("id"); at >= 0 {
				row.Values = slices.Clone(row.Values)
				row.Values[at].Int = show(row.Values[at].Int)
			}
		}
	}

	return out
}

// Whatever the rows show in their key column, the table has the rows of the database, and its index can be rebuilt.
func TestShownKeyLaws(t *testing.T) {
	idMember := regexp.MustCompile(`"id":-?\d+`)
	for name, show := range map[string]func(int64) int64{
		"the key of another row": func(id int64) int64 { return id + 1 },
		"one mask for all rows":  func(int64) int64 { return -1 },
		"few rows differ":        func(id int64) int64 { return id - id%5/4 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(t *rapid.T) {
				rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
				full := rapid.Bool().Draw(t, "full")
				s := newSource(rng, simMode{full: full, keyChange: full, tombs: true, repeats: true, truncates: true, parts: 3, keys: 20})
				for range rapid.IntRange(1, 40).Draw(t, "steps") {
					s.step()
				}

				want := s.lines()
				for i := range want {
					want[i] = idMember.ReplaceAllStringFunc(want[i], func(member string) string {
						id, _ := strconv.ParseInt(strings.TrimPrefix(member, `"id":`), 10, 64)
						return fmt.Sprintf(`"id":%d`, show(id))
					})
				}
				slices.Sort(want)

				conf := sinkConfig()
				conf.SilverMergeMode = rapid.SampledFrom([]string{"deletion-vectors", "copy-on-write"}).Draw(t, "mode")
				conf.SilverSCDType = rapid.IntRange(1, 2).Draw(t, "type")
				conf.SilverCDF = rapid.Bool().Draw(t, "feed")
				if conf.SilverSCDType == 1 && rapid.Bool().Draw(t, "soft") {
					conf.SilverDeleteMode = "soft"
				}
				somePartition(rng, conf)

				s.publish()
				in := withShownIDs(interleaveParts(rng, s.parts), show)
				r := &simRun{t: t, rng: rng, conf: conf, b: mem.New("lake"), restarts: true, foreign: true, recalls: true}
				r.merge("bronze/t", in)
				r.merge("bronze/again", again(in))

				if got := currentLines(r); !slices.Equal(got, want) {
					t.Fatalf("%d rows, want %d:\n%s", len(got), len(want), diff(got, want))
				}
			})
		})
	}
}

// currentLines is like tableLines, but also leaves out the versions that have ended.
func currentLines(r *simRun) (lines []string) {
	if !tableThere(r.b) {
		return nil
	}

	for _, row := range liveRows(r.t, r.b) {
		if !strings.Contains(row, `"__END_AT":"`) {
			lines = append(lines, dataOnly(r.t, row))
		}
	}
	slices.Sort(lines)
	return lines
}

// showing returns a change of the record key id, whose row has another value in that column, and its offset in the column n.
func showing(op connectors.Op, offset, id int64, shown connectors.Value) connectors.Change {
	c := rec(uOp, offset, id, "n", long(offset))
	c.Op = op
	c.After.Values[0] = shown
	return c
}

func TestRowsKeepTheirOwnKeyValues(t *testing.T) {
	t.Parallel()
	for want, shown := range map[string]connectors.Value{
		`"***"`:        text("***"),
		`2`:            long(2),
		`null`:         connectors.NullValue(),
		`"1970-01-03"`: connectors.Int(schema.Date, 2), // The keys do not fit this column.
	} {
		t.Run(want, func(t *testing.T) {
			first := rec(dOp, 1, 9)
			first.Before = showing(cOp, 1, 9, shown).After
			first.BeforeQuality = connectors.BeforeKeyOnly

			x := newBench(t, nil)
			x.merge(first)
			x.merge(showing(cOp, 2, 1, shown), showing(cOp, 3, 2, shown), showing(cOp, 4, 3, shown))
			x.reopen(nil)
			x.merge(rec(dOp, 5, 3), showing(uOp, 6, 1, shown))

			x.want(`{"id":`+want+`,"n":3}`, `{"id":`+want+`,"n":6}`)
			if len(x.letters) > 0 {
				t.Error(x.letters[0].Reason)
			}
		})
	}
}

func TestFirstDifferingKeyComesLate(t *testing.T) {
	t.Parallel()
	x := newBench(t, nil)
	x.runsIn = t.TempDir()
	x.reopen(nil)
	x.merge(showing(cOp, 1, 1, long(1)), showing(cOp, 2, 2, long(2)), showing(cOp, 3, 3, long(3)))
	x.reopen(nil)
	if x.m.Columns.Schema.Index(lakeformat.ColKeyHash) >= 0 {
		t.Fatal("a table whose rows show their keys has the column")
	}

	x.merge(showing(uOp, 4, 1, long(2)), showing(cOp, 5, 4, text("no number")))
	x.merge(showing(uOp, 6, 3, long(3)))
	x.want(`{"id":2,"n":2}`, `{"id":2,"n":4}`, `{"id":3,"n":6}`, `{"id":null,"n":5}`)
	if err := x.m.Scrub(t.Context(), math.MaxInt); err != nil {
		t.Fatal(err)
	}
	if _, err := x.m.Find([]connectors.Value{long(2)}); !errors.Is(err, silver.ErrNoPlace) {
		t.Errorf("a query for id=2 would get only one of its rows: %v", err)
	}

	x.reopen(nil)
	x.merge(rec(dOp, 7, 2), rec(dOp, 8, 4), showing(uOp, 9, 1, long(1)))
	x.want(`{"id":1,"n":9}`, `{"id":3,"n":6}`)
}

func TestKeyDoesNotReplaceAMask(t *testing.T) {
	t.Parallel()
	withoutID := func(op connectors.Op, offset, id int64, omitted connectors.Omitted) connectors.Change {
		c := rec(op, offset, id)
		c.After = connectors.Row{Shape: &connectors.Shape{Names: []string{"n"}}, Values: []connectors.Value{long(offset)}}
		c.Omitted = omitted
		return c
	}

	soft := func(c *config.Sink) { c.SilverDeleteMode = "soft" }
	for want, mask := range map[string]connectors.Value{`"***"`: text("***"), "null": connectors.NullValue()} {
		x := newBench(t, soft)
		x.merge(showing(cOp, 1, 1, mask), withoutID(cOp, 2, 2, connectors.OmittedNull))
		x.reopen(soft)
		x.merge(withoutID(uOp, 3, 1, connectors.OmittedUnchanged), withoutID(uOp, 4, 2, connectors.OmittedNull))

		tombstone := connectors.Change{Kind: connectors.Tombstone, Key: keyRow(2), Record: rec(dOp, 6, 2).Record}
		x.merge(rec(dOp, 5, 1), tombstone, rec(dOp, 7, 3))
		x.want(`{"id":`+want+`,"n":3}`, `{"id":null,"n":4}`)
	}
}

func TestShownKeyIsExplained(t *testing.T) {
	t.Parallel()
	changes := []connectors.Change{showing(cOp, 1, 1, long(2)), showing(cOp, 2, 2, long(3)), showing(uOp, 3, 1, long(2))}
	x := newBench(t, nil)
	x.merge(changes...)

	options := silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: sinkConfig()}
	for id, events := range map[string]int{"2": 2, "3": 1, "1": 2} { // No row shows 1, so that is a record key.
		story, err := silver.Explain(t.Context(), options, recordedPast(changes), silver.Question{Key: map[string]string{"id": id}})
		if err != nil {
			t.Fatal(err)
		}
		if len(story.Events) != events || !*story.Agrees {
			t.Errorf("id=%s: %+v", id, story)
		}
	}
}

func TestShownKeyBecomesTheKeyOnlyByARebuild(t *testing.T) {
	t.Parallel()
	x := newBench(t, nil)
	x.merge(showing(cOp, 1, 1, long(2)))

	conf := sinkConfig()
	conf.SilverKeys = []string{"id"}
	_, err := silver.Open(t.Context(), silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: conf})
	if !errors.Is(err, silver.ErrConfig) {
		t.Errorf("silver.keys was accepted, although it would not find the rows: %v", err)
	}
}

const replaceField = "transforms=r transforms.r.type=ReplaceField$Value transforms.r."

// person returns an event with a full image of the row with an ID. Its position is also in the column n.
func (w *wire) person(op string, id, n int) []connectors.Change {
	before, after := "", fmt.Sprintf(`{"id":%d,"n":%d}`, id, n)
	if op == "d" {
		before, after = after, ""
	}
	source := fmt.Sprintf(`"server_id":1,"file":"b.000001","pos":%d,"row":0`, n)
	return w.event("mysql", op, source, fmt.Sprintf(`{"id":%d}`, id), before, after)
}

func TestKeyDoesNotFillAColumnThatATransformHides(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"exclude=ID", "include=n", "renames=id:ssn silver.columns.exclude=ssn"} {
		for _, mode := range []string{"", "silver.delete.mode=soft", "silver.scd.type=2"} {
			t.Run(way+" "+mode, func(t *testing.T) {
				x := newWatched(t, strings.Fields(replaceField+way+" "+mode)...)
				x.merge(x.w.person("d", 9, 10)...)
				x.merge(slices.Concat(x.w.person("c", 1, 11), x.w.person("c", 2, 12), x.w.person("c", 3, 13), x.w.person("c", 4, 14))...)
				x.open("silver/t")
				x.merge(slices.Concat(x.w.person("u", 1, 15), x.w.person("d", 2, 16), x.w.record(`{"id":3}`, ""))...)
				x.must(x.m.Scrub(t.Context(), math.MaxInt))

				var current []string
				for _, row := range canonicalRows(t, x.b, "silver/t") {
					if !strings.Contains(row, `"__END_AT":"`) && !strings.Contains(row, `"_cdc_deleted":true`) {
						current = append(current, regexp.MustCompile(`"n":\d+`).FindString(row))
					}
				}
				slices.Sort(current)

				if !slices.Equal(current, []string{`"n":14`, `"n":15`}) || regexp.MustCompile(`"id":[^n]`).MatchString(x.rows()) {
					t.Errorf("the current rows are %v, of %s", current, x.rows())
				}
			})
		}
	}
}

func TestKeyStillFillsOtherColumns(t *testing.T) {
	t.Parallel()
	const elsewhere = " transforms.r.predicate=p predicates=p predicates.p.type=TopicNameMatches predicates.p.pattern=other"
	for _, way := range []string{"exclude=note", "renames=id:number", "exclude=id" + elsewhere} {
		x := newWatched(t, strings.Fields(replaceField+way)...)
		x.merge(x.w.pg("c", 1, 1, 1, `{"n":5}`)...)
		x.want(`{"id":1,"n":5}`)
	}

	// An include list has no reason to name a column that is only in the key, as with ksqlDB.
	x := newWatched(t)
	x.reads(strings.Fields(replaceField + "include=n cdc.format=debezium-flat")...)
	chain, err := x.conf.Chain()
	x.must(err)
	x.w.dec = smt.Wrap(x.w.dec, chain)

	x.merge(x.w.record(`{"id":1}`, `{"n":5,"note":"a"}`)...)
	x.want(`{"id":1,"n":5}`)
}

func TestTableWithRowsShowsItsKeyUntilARebuild(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	x.merge(x.w.person("c", 1, 11)...)

	x.set(strings.Fields(replaceField + "exclude=id")...)
	x.open("silver/t")
	changes := slices.Concat(x.w.person("u", 1, 12), x.w.person("c", 2, 13))
	x.merge(changes...)
	x.want(`{"id":1,"n":12}`, `{"id":2,"n":13}`)
	x.expect("before the rebuild", 2, "values-readable", "sluice table rebuild")

	x.rebuild(changes)
	x.want(`{"id":null,"n":12}`, `{"id":null,"n":13}`)
	x.expect("after it", 2, "values-readable", "A rebuild has hidden id")
}
