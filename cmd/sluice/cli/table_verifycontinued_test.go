package cli

import (
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/file"
)

// tableOfIngest returns the directory of a table into which kafka-delta-ingest has read the offsets 0 and 1 of two partitions.
func tableOfIngest(t *testing.T) string {
	dir := t.TempDir()
	bucket, err := file.Open(dir)
	if err != nil {
		t.Fatal(err)
	}

	columns := schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}}
	table, err := delta.Create(t.Context(), bucket, "old", delta.CreateOptions{Schema: columns})
	if err != nil {
		t.Fatal(err)
	}

	c := table.NewCommit(table.Cached())
	c.Progress("app-0", -1, 1)
	c.Progress("app-1", -1, 1)
	if out := c.Do(t.Context()); out.Err != nil {
		t.Fatal(out.Err)
	}
	return dir + "/old"
}

func TestContinuedTableIsVerifiedFromTheSwitch(t *testing.T) {
	t.Parallel()
	for table, settings := range map[string]string{"bronze/clicks": appendsClicks, "silver/clicks": withoutBronze} {
		t.Run(table, func(t *testing.T) {
			s := newClicks(t)
			s.click(4, 5) // Partition 1 gets no new record.
			s.run(0, "connector create clicks silver.continue="+tableOfIngest(t)+settings)
			s.awaitRows("silver/clicks", 1)

			verify := "table verify " + table + " --kafka " + s.br.Servers()
			s.run(0, verify, `clicks +0 +3 +1 +0 +every offset once; it continues another writer at offset 2`, "!no row")

			s.run(0, "connector stop clicks")
			s.until("connector status clicks", "STOPPED")
			s.click(5, 6)
			s.run(0, "connector offsets set clicks clicks/1=3")
			s.click(6, 8)
			s.run(0, "connector resume clicks")
			s.awaitRows("silver/clicks", 3)
			s.run(3, verify, " 1 RECORDS ARE LOST")
		})
	}
}

func TestContinuedTableThatGetsBronzeHasLostNothing(t *testing.T) {
	s := newClicks(t)
	s.click(4, 6)
	s.run(0, "connector create clicks silver.continue="+tableOfIngest(t)+withoutBronze)
	s.awaitRows("silver/clicks", 2)

	s.run(0, "connector put clicks --patch bronze.enabled=true")
	s.until("table list", "bronze/clicks")
	s.click(6, 8)
	s.awaitRows("silver/clicks", 4)
	s.run(0, "table verify bronze/clicks --kafka "+s.br.Servers(), "!LOST")
}
