package silver_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// Hard cases from TestLaws that combine omitted large values, key changes, and events that are late within their partition. A
// value that the events contain must not end up stale or unknown. A row must not be confused with a later row that leaves the
// same key, and a late event must find its row even if the delete at the old key arrives later still.
func TestLateValues(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		mode  string
		seed  uint64
		steps int
	}{{"late placeholders", 22616, 12}, {"late placeholders", 113626, 12}, {"late placeholders", 3098, 40}} {
		for _, soft := range []bool{false, true} {
			rapid.Check(t, func(t *rapid.T) {
				rng := rand.New(rand.NewPCG(x.seed, 7))
				s := newSource(rng, modes()[x.mode])
				for range 1 + rng.IntN(x.steps) {
					s.step()
				}

				want := s.lines()
				s.publish()
				conf := sinkConfig()
				if soft {
					conf.SilverDeleteMode = "soft"
				}

				r := &simRun{t: t, rng: rng, conf: conf, b: mem.New("lake"), recalls: true}
				in := interleaveParts(rng, s.parts)
				r.merge("bronze/t", in)
				if d := diff(tableLines(t, r.b), want); d != "" {
					t.Fatalf("seed %d:\n%s%s", x.seed, d, history(in, d))
				}
			})
		}
	}
}

// In an untyped format, a column that the first events omit is still created, so that late events can fill it.
func TestLateColumn(t *testing.T) {
	t.Parallel()
	for _, scd := range []int{1, 2} {
		for _, nested := range []bool{false, true} {
			for _, together := range []bool{false, true} {
				t.Run(fmt.Sprintf("SCD %d, nested %t, one merge %t", scd, nested, together), func(t *testing.T) {
					hole := `"__debezium_unavailable_value"`
					value := `"text"`
					want := `"text"`
					if nested {
						hole = `["__debezium_unavailable_value"]`
						value = `["x"]`
						want = `"[\"x\"]"`
					}

					set := func(c *config.Sink) { c.SilverSCDType = scd }
					x, w := newBench(t, set), newWire(t)
					older := at(w.pg("c", 50, 50, 1, `{"id":1,"a":1,"big":`+value+`}`)[0], 1)
					newer := w.pg("u", 60, 60, 1, `{"id":1,"a":2,"big":`+hole+`}`)[0]

					if together {
						x.merge(newer, older)
					} else {
						x.merge(newer)
						x.reopen(set)
						x.merge(older)
					}

					x.wantCurrent(scd, `{"a":2,"big":`+want+`,"id":1}`)
				})
			}
		}
	}
}

// wantCurrent is want for the rows that are current.
func (x *bench) wantCurrent(scd int, want ...string) {
	x.t.Helper()
	var got []string
	for _, l := range canonicalRows(x.t, x.b, "silver/t") {
		if scd == 1 || strings.Contains(l, `"__END_AT":null`) {
			got = append(got, dataOnly(x.t, l))
		}
	}

	slices.Sort(got)
	slices.Sort(want)
	if fmt.Sprint(got) != fmt.Sprint(want) {
		x.t.Errorf("got %v, want %v", got, want)
	}
}

// A NULL that silver.ignore.null.updates treats as unchanged supplies no value, regardless of order and repeats.
func TestIgnoredNullsChangeNothing(t *testing.T) {
	t.Parallel()
	null := connectors.NullValue()
	events := []connectors.Change{rec(cOp, 1, 1, "a", long(1), "b", text("x")), rec(uOp, 2, 1, "a", null, "b", text("y")),
		rec(uOp, 3, 1, "a", null, "b", null)}

	for _, scd := range []int{1, 2} {
		for _, order := range [][]int{{0, 1, 2, 1}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
			x := newBench(t, func(c *config.Sink) { c.SilverSCDType, c.SilverIgnoreNullUpdates = scd, true })
			x.merge(rec(cOp, 1, 9, "a", long(9), "b", text("z"))) // defines the columns
			for _, i := range order {
				x.merge(events[i])
			}
			x.wantCurrent(scd, `{"a":1,"b":"y","id":1}`, `{"a":9,"b":"z","id":9}`)
			if t.Failed() {
				t.Fatalf("SCD %d, order %v", scd, order)
			}
		}
	}
}
