package source

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/admin"
)

// headers returns the different values that a header has in the topic of a table.
func (r *rig) headers(table, name string) []string {
	return locked(r.world, func() (values []string) {
		for _, p := range r.kafka.topics["db.public."+table].partitions {
			for _, record := range p.records {
				if value, ok := record.Header(name); ok {
					values = append(values, string(value))
				}
			}
		}
		slices.Sort(values)
		return slices.Compact(values)
	})
}

func simulateFollowing(t *testing.T, name string, test func(*rig)) {
	simulateCase(t, name, func(r *rig) {
		r.options.Follow = true
		r.incomplete = true // the rig's consumer knows no descriptions
		r.db.create("a", true, 5)
		r.start()
		r.settle()
		test(r)
	})
}

func TestGenerations(t *testing.T) {
	simulateFollowing(t, "a change of the catalog that leaves the layout alone copies nothing", func(r *rig) {
		r.db.alter("a", func(t *simTable) { t.comments++ })
		r.settle()
		r.killAndStart()
		r.db.insert("a", 1)
		r.settle()
		r.expect("the copies", r.copies("a"), 1)
		r.expect("the generations", len(r.headers("a", logpos.HeaderGeneration)), 1)
		r.expect("the descriptions", r.headers("a", logpos.HeaderTable), []string{`{"key":["id"],"copied":true}`, `{"key":["id"]}`})
	})

	simulateFollowing(t, "a copy of the same layout continues the generation", func(r *rig) {
		r.db.addDefault("a")
		r.settle()
		r.expect("the copies", r.copies("a"), 2)
		r.expect("the generations", len(r.headers("a", logpos.HeaderGeneration)), 1)
	})

	simulateFollowing(t, "a migration that only the log shows begins a generation", func(r *rig) {
		r.owner.kill()
		r.db.setKey("a", "id", "n")
		r.db.insert("a", 1)
		r.db.setKey("a", "id")
		r.start()
		r.settle()
		r.expect("the generations", len(r.headers("a", logpos.HeaderGeneration)), 3)
		r.expect("whether the copy is incomplete", r.storedTables()[simID("a")].Incomplete, false)
	})

	simulateFollowing(t, "sinks learn that a dropped table gets no copy", func(r *rig) {
		r.owner.kill()
		r.db.setKey("a", "id", "n")
		r.db.insert("a", 1)
		r.db.drop("a")
		r.start()
		r.await("the description", func() bool { return slices.Contains(r.headers("a", logpos.HeaderTable), `{"gone":true}`) })
	})

	simulateFollowing(t, "without the setting there are no new generations", func(r *rig) {
		r.owner.stop()
		r.options.Follow = false
		r.start()
		r.db.setKey("a", "id", "n")
		r.settle()
		r.expect("the generations", len(r.headers("a", logpos.HeaderGeneration)), 1)
		r.expect("the state", r.storedTables()[simID("a")].generationState == generationState{}, true)
	})
}

func TestGenerationsKeepTheirStoredForm(t *testing.T) {
	state := tableState{
		Topic:      "t",
		Layout:     "a,b",
		LayoutAt:   "1-5-2",
		Generation: "1-3-0",
		Incomplete: true,
		Inspect:    true,
	}

	const want = `{"topic":"t","layout":"a,b","layout_at":"1-5-2","generation":"1-3-0","incomplete":true,"inspect":true}`
	if got := tableRecord(simID("a"), &state).Value; string(got) != want {
		t.Errorf("wrote %s, want %s", got, want)
	}
}

func TestLayoutOfTheStoredFormat(t *testing.T) {
	id, note := capture.Column{Name: "id", Type: capture.Int32}, capture.Column{Name: "note", Type: capture.String}
	layout := func(key []int, columns ...capture.Column) capture.Layout {
		return (&capture.Table{Columns: columns, Key: key}).Layout()
	}
	old := layout([]int{0}, id, note)
	if old != "0e29945d,0e29945d,ac84d8ab" { // another value would copy all tables after an upgrade
		t.Errorf("the layout is %s", old)
	}

	for name, c := range map[string]struct {
		layout  capture.Layout
		extends bool
	}{
		"added":     {layout([]int{1}, capture.Column{Name: "n", Type: capture.Int64}, id, note), true},
		"dropped":   {layout([]int{0}, id), false},
		"renamed":   {layout([]int{0}, id, capture.Column{Name: "text", Type: capture.String}), false},
		"retyped":   {layout([]int{0}, id, capture.Column{Name: "note", Type: capture.Int32}), false},
		"wider key": {layout([]int{0, 1}, id, note), false},
		"no key":    {layout(nil, id, note), false},
	} {
		if got := c.layout.Extends(old); got != c.extends {
			t.Errorf("%s: Extends is %v", name, got)
		}
	}
}

func TestEndOfACopyReachesEveryPartition(t *testing.T) {
	t.Parallel()
	r, _ := newRealRig(t)
	r.options.Follow = true
	r.topics.Partitions = 3
	r.db.create("a", true, 1)
	r.start()
	r.settle()
	ends, err := r.real.AllOffsets(r.ctx(), "db.public.a")
	r.must(err)

	for partition := range int32(3) {
		var last string
		r.must(r.real.Scan(r.ctx(), "db.public.a", partition, 0, ends[partition].End, func(records []connectors.Record) error {
			for _, record := range records {
				text, _ := record.Header(logpos.HeaderTable)
				last = string(text)
			}
			return nil
		}))
		r.expectText(last, `"copied":true`, `"parts":3`)
	}
}

// Each migration is followed by a kill, at a later moment each time.
func TestMirrorFollowsKeysThroughKills(t *testing.T) {
	t.Parallel()
	simulateDirect(t, 1, func(t *testing.T, r *directRig) {
		r.options.Follow = true
		r.startNode()
		r.expectMirrored()

		for i, key := range [][]string{{"id", "n"}, {"id"}, {"n", "id"}} {
			r.db.setKey("a", key...)
			r.db.insert("a", 2)
			time.Sleep(time.Duration(i) * 70 * time.Millisecond)
			r.node.kill()
			r.db.insert("a", 1)
			r.startNode()
		}

		const path = "lake/silver/db.public.a"
		r.await("the new key", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), r.timeout())
			defer cancel()
			table, err := delta.Open(ctx, r.lake, path)
			r.must(err)
			key, _ := table.Cached().Property("sluice.keys")
			return key == `["n","id"]` && admin.Rebuilds(table.Cached()) > 0
		})

		r.expectMirrored()
		for key := range r.objects("") {
			if strings.Contains(key, "_dead_letters") && strings.HasSuffix(key, ".parquet") {
				t.Errorf("there are dead letters: %s", key)
			}
		}
	})
}

func TestATableWithoutAGenerationBeginsOneWithItsNextCopy(t *testing.T) {
	t.Parallel()

	for table, want := range map[*table]bool{
		{}:                         false,
		{unlisted: true}:           true,
		{Copy: "new"}:              true,
		{Copy: "new", Cursor: "7"}: false,
		{Gone: true}:               true,
		{Gone: true, To: 1}:        false,
	} {
		expect.Equal(t, table.outgrows((&capture.Table{Columns: []capture.Column{{Name: "id"}}}).Layout()), want, table.tableState)
	}
}
