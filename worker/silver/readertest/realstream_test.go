//go:build real

package readertest

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/worker/silver"
)

// streamScript continues a stream to its end. It prints the number of rows that it has ever delivered, and of the different events whose
// texts are intact.
const streamScript = `
import hashlib
table, work, options = %q, %q, %s
stream = spark.readStream.format("delta").options(**options).load(table).writeStream.format("json")
stream.option("checkpointLocation", work + "/checkpoint").trigger(availableNow=True).start(work + "/rows").awaitTermination()
rows = spark.read.json(work + "/rows").collect()
intact = {r.n for r in rows if r.id == hashlib.sha256(str(r.n).encode()).hexdigest() and r.url == "https://example.org/items/" + str(r.n)}
print(len(rows), len(intact))
`

// TestRealSparkStreamsAppends reads an appended table with Structured Streaming while it is compacted, while its rows expire, and after
// several writers without bronze have taken it over. Its files have the default codec.
func TestRealSparkStreamsAppends(t *testing.T) {
	spark := engines.Start(t, "spark")
	t.Run("copies by Hadoop", func(t *testing.T) { checkSparkReadsCopies(t, spark) })

	e := newEvents(t, directoryLake(t), "silver.retention.ms=864000000")
	merger := e.openAs(silver.SoleWriter, "")
	send := func(commits int) {
		for range commits {
			e.mergeFromBronze(merger)
		}
	}

	work := t.TempDir()
	stream := func(options string) string {
		lines, err := spark.Ask(engines.Request{Do: "script", SQL: fmt.Sprintf(streamScript, e.directory(silverPath), work, options)})
		if err != nil {
			return err.Error()
		}
		return strings.Join(lines, "")
	}

	send(2)
	if got := stream("{}"); got != "2 2" {
		t.Fatalf("at the start: %s", got)
	}
	send(12)
	if got := stream("{}"); got != "14 14" || merger.Stats().Compactions == 0 {
		t.Fatalf("after %d compactions: %s", merger.Stats().Compactions, got)
	}

	e.now = e.now.AddDate(0, 0, 20)
	send(2)
	if got := stream("{}"); !strings.Contains(got, "DELTA_SOURCE_IGNORE_DELETE") || merger.Stats().Rows != 2 {
		t.Fatalf("after all but %d rows have expired: %s", merger.Stats().Rows, got)
	}

	// The option must stay from here on, because a restarted stream examines its last batch again.
	const skipChanges = `{"skipChangeCommits": "true"}`
	if got := stream(skipChanges); got != "16 16" {
		t.Fatalf("with skipChangeCommits: %s", got)
	}
	e.must(merger.Close(t.Context()))

	e.appendWithoutBronze()
	if got, want := stream(skipChanges), fmt.Sprint(e.offset, e.offset); got != want {
		t.Fatalf("without bronze: %s, want %s", got, want)
	}
}
