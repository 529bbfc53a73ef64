package bronze

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/tableio"
)

func TestEachEndOfAnExclusionOpensOneGap(t *testing.T) {
	const storedName = "sluice-begin/db/0/gap1-excluded/_sluice/column/phone"
	ctx := t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	a := New(Options{
		Connector:  "c",
		Topic:      "db",
		Interval:   time.Hour,
		Bucket:     mem.New("lake"),
		Path:       "b",
		Tables:     tableio.NewTables(nil),
		NewDecoder: func() (connectors.Decoder, error) { return formats.Default().New("debezium", cdc.Options{}) },
	})

	table, err := a.opts.Tables.OpenOrCreate(ctx, a.opts.Bucket, a.opts.Path, a.createOptions())
	check(err)

	gapsAfterRestart := func() []Gap {
		p, err := a.Join(ctx, 0, 1)
		check(err)
		p.Drop()
		return OpenGaps(table.Cached(), "db")
	}

	for _, want := range []tableio.Step{{App: storedName, From: -1, To: 1}, {App: storedName, From: 2, To: 3}} {
		steps := a.exclusionSteps(&buffer{partition: &Partition{}, excluded: []string{"phone"}}, table.Cached())
		if !slices.Equal(steps, []tableio.Step{want}) {
			t.Fatalf("the exclusion is stored as %v, want %v", steps, want)
		}
		check(commitGaps(ctx, table, opRecordGap, func(*delta.Snapshot) []tableio.Step { return steps }))

		gaps := gapsAfterRestart()
		if len(gaps) != 1 || gaps[0].EmptiedColumn() != "phone" {
			t.Fatalf("the gaps are %v", gaps)
		}

		check(AcceptGaps(ctx, table, gaps))
		if gaps := gapsAfterRestart(); len(gaps) > 0 {
			t.Fatalf("a restart has reopened %v", gaps)
		}
	}
}

func TestEachPartitionGetsAGapForEachColumnThatItHasLost(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		n.commit(slices.Concat(records(0, 0, 2), records(1, 0, 5), records(2, 0, 1))...)
		table, err := n.opts.Tables.Open(t.Context(), n.opts.Bucket, testPath)
		must(t, err)

		// A topic without bronze records its exclusions in this way. The second chunk repeats one of them.
		for _, lost := range [][][]string{{{"a"}, nil, {"b"}}, {{"a", "b", "c"}}} {
			c := &chunk{}
			for id, columns := range lost {
				c.buffers = append(c.buffers, &buffer{partition: &Partition{id: int32(id)}, excluded: columns})
			}
			must(t, n.commitOffsets(t.Context(), table, c, Receipt{HasOffsets: true}))
		}

		lifted := bans.Lifted{Name: "erased", AtMs: time.Now().UnixMilli()}
		for _, want := range []string{"a:0@2 b:0@2 b:2@1 c:0@2 erased:0@2 erased:1@5 erased:2@1", ""} {
			for id := range int32(3) {
				n.join(id).Drop()
			}
			must(t, n.recordEmptied(t.Context(), lifted))

			var got []string
			gaps := OpenGaps(table.Cached(), testTopic)
			for _, gap := range gaps {
				got = append(got, fmt.Sprintf("%s:%d@%d", gap.EmptiedColumn(), gap.Partition, gap.End))
			}
			if strings.Join(got, " ") != want {
				t.Errorf("the gaps are %v, want %q", got, want)
			}
			must(t, AcceptGaps(t.Context(), table, gaps))
		}
	})
}

func TestAGapOpensWhenAColumnThatHasLostValuesIsStoredAgain(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		excludes := readingDebezium(nil, map[string]string{config.BronzeExcludeKey: "pin"})
		startNode(t, lake, excludes).commit(insertOf(0, `{"id":1,"pin":2}`))
		expect.Prints(t, selectRows(t, lake, "", "after"), `[{"id":1,"pin":null}]`)

		startNode(t, lake, excludes).join(0)
		wantGaps(t, lake, 0)
		startNode(t, lake).join(0)
		wantGaps(t, lake, 1)
	})
}
