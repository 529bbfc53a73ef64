package bronze

import (
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/worker/commit"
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
		Tables:     commit.NewTables(nil),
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

	for _, want := range []commit.Step{{App: storedName, From: -1, To: 1}, {App: storedName, From: 2, To: 3}} {
		steps := a.exclusionSteps(&buffer{partition: &Partition{}, excluded: []string{"phone"}}, table.Cached())
		if !slices.Equal(steps, []commit.Step{want}) {
			t.Fatalf("the exclusion is stored as %v, want %v", steps, want)
		}
		check(commitGaps(ctx, table, opRecordGap, func(*delta.Snapshot) []commit.Step { return steps }))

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
