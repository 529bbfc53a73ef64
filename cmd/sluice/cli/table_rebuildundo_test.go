package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"sluice.io/sluice/internal/apitypes"
)

const undoVisits = "table rebuild silver/visits --reveal --undo "

// wantVisits checks that a table has a number of events, once each and with their original values.
func (s *shop) wantVisits(table string, n int) {
	s.t.Helper()
	s.awaitRows("silver/"+table, n)
	query := "SELECT count(DISTINCT n) AS n FROM silver." + table + " WHERE zip LIKE '0%' AND ok = 'yes' AND signup LIKE '20%-%'"
	if got := s.page([]string{"sluice", "sql", "-o", "csv", query}); !strings.HasPrefix(got, fmt.Sprintf("n\n%d\n", n)) {
		s.t.Errorf("of the %d rows in %s, these are right: %s", n, table, got)
	}
}

func TestUndoBringsBackRowsAndFetchesNewerRecords(t *testing.T) {
	t.Parallel()
	const manyTables = " format.append.table.field=kind silver.path=silver/${table}"
	for name, c := range map[string]struct {
		settings string
		// perDozen is the number of rows that the table gets of twelve events.
		perDozen int
	}{
		"without bronze":             {"bronze.enabled=false", 12},
		"with bronze and a key":      {"silver.keys=n", 12},
		"many tables without bronze": {"bronze.enabled=false" + manyTables, 9},
		"many tables with bronze":    {manyTables, 9},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newVisits(t, c.settings)
			s.awaitRows("silver/visits", c.perDozen)
			before := s.run(0, "connector get visits")

			rebuild := "table rebuild silver/visits --yes"
			for _, setting := range []string{"columns.types=zip:long,ok:boolean", "filter=after.n!=1&&after.n!=14", "columns.exclude=signup"} {
				rebuild += " topic.override.visits.silver." + setting
			}
			s.run(0, rebuild, "can be undone with --undo until 20")
			s.sendVisits(13, 24)
			s.awaitRows("silver/visits", 2*c.perDozen-2)

			s.run(2, undoVisits, "reveals values again.*signup", "add --yes")
			s.run(0, undoVisits+"--yes", fmt.Sprintf("undone: %d rows", 2*c.perDozen))
			if strings.Contains(c.settings, "silver.keys") {
				s.sendVisits(1, 24) // The key index must know the restored rows.
			}

			s.sendVisits(25, 36)
			s.wantVisits("visits", 3*c.perDozen)
			if after := s.run(0, "connector get visits"); after != before {
				t.Errorf("the configuration is\n%s\nwant\n%s", after, before)
			}

			s.run(1, undoVisits+"--yes", "already undone")
			s.run(0, "table fsck "+s.table("silver/visits"))
			if c.perDozen < 12 {
				s.awaitRows("silver/others", 9)
			} else {
				s.until("connector status visits", "health: ok")
			}
		})
	}
}

func TestUndoRevertsAPropertyThatTheRebuildDidNotSet(t *testing.T) {
	t.Parallel()
	s := newVisits(t, "bronze.enabled=false silver.retention.ms=2592000000 silver.partition.by=day(at)")
	s.awaitRows("silver/visits", 12)
	s.run(0, "connector put visits --patch silver.partition.by=month(signup)")
	s.run(0, "table rebuild silver/visits --yes --drop-rows")
	s.sendVisits(13, 24)
	s.awaitRows("silver/visits", 8)

	s.run(0, undoVisits+"--yes", "reverted: silver.partition.by")
	s.wantVisits("visits", 24)
}

func TestUndoOpensTheDeadLettersWhoseRowsItRemoves(t *testing.T) {
	t.Parallel()
	s := newVisits(t, "errors.tolerance=all silver.columns.computed={'m':60/(int(after.n)-5)}")
	s.awaitRows("silver/visits", 11)
	s.run(0, "table rebuild silver/visits --yes silver.columns.computed=", "11 replaced from bronze; 1 added")
	s.until("connector status visits", "health: ok")

	s.run(0, undoVisits+"--yes", "undone: 11 rows")
	s.until("connector notices visits", "dead-letters")
}

func TestUndoIsRefusedWithItsReason(t *testing.T) {
	t.Parallel()
	s := newVisits(t, "bronze.enabled=false silver.partition.by=kind")
	s.awaitRows("silver/visits", 12)
	oldFiles := s.visitFiles()
	s.run(1, undoVisits+"--yes", "has no record of one")
	s.run(0, "table rebuild silver/visits --yes silver.columns.mask=ok silver.columns.mask.salt=pepper")
	s.sendVisits(13, 24)
	s.awaitRows("silver/visits", 24)

	s.run(0, "connector put visits --patch silver.columns.exclude=zip")
	s.run(1, undoVisits+"--yes", "properties have changed")
	s.run(0, "connector put visits --reveal --patch silver.columns.exclude= commit.interval.ms=60")

	// Partition 2 has had two records before the rebuild.
	deleteRecordsBelow := func(offset int64) {
		if err := s.br.DeleteRecords("visits", 2, offset); err != nil {
			t.Fatal(err)
		}
	}
	deleteRecordsBelow(2)
	s.run(0, undoVisits+"--dry-run", "can be undone", "hidden at present: ok")
	deleteRecordsBelow(3)
	s.run(1, undoVisits+"--yes", "Kafka no longer has all newer records: the undo needs offsets 2 to 4 of visits partition 2")

	s.deleteOthers(oldFiles)
	s.run(1, undoVisits+"--yes", "the old files are gone")

	s.run(0, "table erase silver/visits --where n=5 --yes")
	s.run(1, undoVisits+"--yes", "an erasure has run")
}

func TestUndoWithoutAnAnswerMayContinue(t *testing.T) {
	silence := silenceError{base: "http://n1", err: io.EOF}
	for _, isDryRun := range []bool{false, true} {
		if err := explainLostUndo(silence, apitypes.RebuildRequest{DryRun: isDryRun}); strings.Contains(err.Error(),
			"may have begun") == isDryRun {
			t.Errorf("dry run %t: %v", isDryRun, err)
		}
	}
}
