package cli

import (
	"regexp"
	"strings"
	"testing"
)

const rebuildVisits = "table rebuild silver/visits --reveal --yes "

func TestRebuildRefusesAWiderFilterAfterAnEarlierLoss(t *testing.T) {
	t.Parallel()
	s := newVisits(t, "bronze.enabled=false silver.filter=after.n!=12")
	s.awaitRows("silver/visits", 11)
	s.run(0, "connector put visits --reveal --patch silver.filter=")
	s.until("connector notices visits", "rows-lost")

	s.run(0, rebuildVisits+"silver.filter=after.n>4", "7 copied")
	s.sendVisits(13, 14)
	s.awaitRows("silver/visits", 9)
	s.run(1, rebuildVisits+"silver.filter=after.n>2", "needs the raw records", "--undo")
	s.until("connector notices visits", "rows-lost")

	refusal := s.run(1, rebuildVisits+"silver.filter=", "--undo", "offsets set")
	fix := regexp.MustCompile("sluice connector put [^`]*").FindString(refusal)
	fix = strings.Replace(fix, "--patch", "--patch --reveal", 1)
	for command := range strings.SplitSeq(fix, " && ") {
		s.run(0, strings.TrimPrefix(strings.ReplaceAll(command, "'", ""), "sluice "))
	}
	s.wantVisits("visits", 14)
	s.until("connector status visits", "health: ok")

	s.run(0, "table rebuild silver/visits --dry-run", "!lack the events")
	s.run(0, rebuildVisits+"silver.filter=after.n>5", "!an earlier silver.filter")
	s.run(0, rebuildVisits+"silver.filter=after.n>6")
	s.sendVisits(15, 15)
	s.awaitRows("silver/visits", 9)
	s.until("connector status visits", "health: ok")
}

func TestRebuildWithAFilterThatMatchesNoRow(t *testing.T) {
	t.Parallel()
	for name, partitions := range map[string]string{"plain": "", "partitioned": "silver.partition.by=day(at)"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newVisits(t, "bronze.enabled=false "+partitions)
			s.awaitRows("silver/visits", 12)

			s.run(0, rebuildVisits+"silver.filter=after.n>12", "matches none", "0 rows. It had 12", "Rows: 12 left out by silver.filter")
			s.run(1, rebuildVisits+"silver.filter=", "--undo")
			s.sendVisits(13, 15)
			s.awaitRows("silver/visits", 3)
			s.run(0, undoVisits+"--yes", "undone: 15 rows")
			s.run(0, "connector notices visits", "!bronze-gap")

			s.run(1, rebuildVisits+"silver.filter=after.knid=='visits'", "no column knid", "--drop-rows")
		})
	}
}

// The computed column hides values, so nothing is deferred, and the table waits.
func TestFailedRebuildNeitherDropsNorConvertsNewEvents(t *testing.T) {
	t.Parallel()
	for key, value := range map[string]string{"silver.filter": "after.n<5", "silver.columns.types": "zip:long"} {
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			s := newFailedRebuild(t, key+"="+value+" silver.columns.computed={'ok':after.ok+'!'}")
			s.until("connector notices visits", "conflicts with the current value of "+key)
			s.run(0, "table rebuild silver/visits --reveal --cancel --yes")
			s.awaitRows("silver/visits", 24)
			s.wantMatches("zip LIKE '0%'", 18)
		})
	}
}

func TestRebuildCountsTheValuesThatDoNotFit(t *testing.T) {
	t.Parallel()
	s := newVisits(t, "bronze.enabled=false")
	s.awaitRows("silver/visits", 12)
	s.run(0, rebuildVisits+"silver.columns.types=zip:long,kind:int,n:decimal(1,0)", `_rescued_data: 12 of kind, 3 of n\.`)
}

func TestOneOfManyTablesReportsWhatAFormerFilterHasDropped(t *testing.T) {
	t.Parallel()
	s := newVisits(t, "bronze.enabled=false format.append.table.field=kind silver.path=silver/${table} silver.filter=after.n!=15")
	s.awaitRows("silver/others", 3)
	s.awaitRows("silver/visits", 9)

	s.sendVisits(13, 36)
	s.awaitRows("silver/others", 8)
	s.run(0, "connector put visits --reveal --patch silver.filter=")
	s.until("connector notices visits", "(?s)rows-lost.*others")

	for _, command := range []string{"stop", "offsets reset", "resume"} {
		s.run(0, "connector "+command+" visits")
	}
	s.awaitRows("silver/others", 9)
	s.until("connector status visits", "health: ok")
}
