package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/broker"
)

// sendVisits sends the events from first to last, unevenly to three partitions. Two in three have an old signup.
func (s *shop) sendVisits(first, last int) {
	for n := first; n <= last; n++ {
		signup := time.Now().AddDate(-(n % 3), 0, 0).Format(time.RFC3339)
		event := fmt.Sprintf(`{"n":%d,"kind":%q,"zip":"0%[1]d","ok":"yes","at":%[3]q,"signup":%q}`,
			n, []string{"visits", "others"}[n%4/3], time.Now().Format(time.RFC3339), signup)
		s.br.Put(broker.Rec("visits", int32(n%5/2), "", event))
	}
}

// newVisits returns a shop whose sink has been sent twelve events.
func newVisits(t *testing.T, settings string) *shop {
	s := newShop(t)
	s.br.Topic("visits", 3)
	s.sendVisits(1, 12)
	s.run(0, "connector create visits topics=visits cdc.format=append commit.interval.ms=50 "+settings)
	return s
}

// visitFiles returns the present files of the visits.
func (s *shop) visitFiles() []*delta.Add {
	lake, err := file.Open(s.table(""))
	if err != nil {
		s.t.Fatal(err)
	}
	table, err := delta.Open(s.t.Context(), lake, "silver/visits")
	if err != nil {
		s.t.Fatal(err)
	}
	return slices.Collect(table.Cached().Files())
}

// deleteOthers deletes those of some files that are in the partition kind=others.
func (s *shop) deleteOthers(files []*delta.Add) {
	for _, f := range files {
		if kind, _, _ := f.PartitionValues.Get("kind"); kind != "others" {
			continue
		}
		if err := os.Remove(filepath.Join(s.table("silver/visits"), f.Path)); err != nil {
			s.t.Fatal(err)
		}
	}
}

func TestRebuildNeedsConsentForAnotherRetentionColumn(t *testing.T) {
	t.Parallel()
	s := newVisits(t, "bronze.enabled=false silver.retention.ms=2592000000 silver.partition.by=day(at)")
	s.awaitRows("silver/visits", 12)

	const rebuild, bySignup = "table rebuild silver/visits ", " silver.partition.by=month(signup)"
	s.run(1, rebuild+"--dry-run"+bySignup, "would drop 8 rows", "set silver.retention.column=at", "--drop-rows")
	s.run(1, rebuild+"--yes"+bySignup, "would drop 8 rows")
	s.run(0, rebuild+"--dry-run silver.retention.column=at"+bySignup, "!would go")
	s.run(2, rebuild+"--drop-rows"+bySignup, "would go: 8 dropped by the new retention", "add --yes")

	s.run(0, "connector put visits --patch commit.interval.ms=60", "!retention")
	s.run(0, "connector put visits --patch"+bySignup, "warning: .* to 30 days after signup, which deletes 8 rows")
	s.run(1, rebuild+"--yes", "would drop 8 rows")
	s.run(0, rebuild+"--yes --drop-rows", "4 rows. It had 12", "Rows: 4 copied; 8 dropped by the new retention")
}

func TestRebuildNeedsConsentForAMissingFile(t *testing.T) {
	t.Parallel()
	s := newVisits(t, "bronze.enabled=false silver.partition.by=kind")
	s.awaitRows("silver/visits", 12)
	s.deleteOthers(s.visitFiles())

	s.run(1, "table rebuild silver/visits --yes", "3 rows are in files that are missing", "offsets set visits", "--drop-rows")
	s.run(0, "table rebuild silver/visits --yes --drop-rows", "Rows: 9 copied; 3 lost with missing files")
	for _, command := range []string{"stop", "offsets reset", "resume"} {
		s.run(0, "connector "+command+" visits")
	}
	s.awaitRows("silver/visits", 12)
}

func TestRebuildSaysWhatIsFinal(t *testing.T) {
	t.Parallel()
	s := newVisits(t, "bronze.enabled=false")
	s.awaitRows("silver/visits", 12)

	const rebuild = "table rebuild silver/visits silver.columns.types=zip:long,ok:boolean silver.filter=after.n>2"
	warnings := []string{"cannot be reversed", "zip converted from string to long", "ok converted", "2 left out by silver.filter"}
	s.run(0, rebuild+" --dry-run", warnings...)
	s.run(2, rebuild, warnings...)
	s.run(0, rebuild+" --yes -o json", `"copied": 10`, `"filtered": 2`)
}

func TestErasureFromAnAppendedTableAsksForNoSnapshot(t *testing.T) {
	t.Parallel()
	s := newVisits(t, "silver.keys=n")
	s.awaitRows("silver/visits", 12)
	s.run(0, "table erase silver/visits --key n=5 --yes", "1 key", "!snapshot")
}
