//go:build real

package mirror

import (
	"net/http"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/pgserver"
)

func TestRealOutboxNeedsKafka(t *testing.T) {
	const wayOut = "Move the mirror to a cluster"
	pg := pgserver.Start(t)
	pg.Exec(t, "postgres", "CREATE TABLE orders (id int PRIMARY KEY)")
	l := openShopLake(t, pg, "file://"+t.TempDir())
	l.run()
	eventStore := func(outbox string) map[string]string {
		return map[string]string{"connector.class": "EventStore", "events.partitions": "2", "events.outbox.topics": outbox}
	}

	// This pattern may also mean a topic of the embedded broker.
	l.put("early", eventStore(".*outbox"))
	l.stop()
	pg.Exec(t, "postgres", "CREATE TABLE outbox (id int PRIMARY KEY); INSERT INTO outbox VALUES (1)")
	l.run()
	l.awaitAnswer("early/tasks", wayOut)
	if status, answer := l.tryPut("early", eventStore(".*outbox")); status != http.StatusOK {
		t.Errorf("the existing store is refused: %s", answer)
	}

	for _, outbox := range []string{".*outbox", `postgres\.public\.later`} {
		if status, answer := l.tryPut("late", eventStore(outbox)); status != http.StatusBadRequest || !strings.Contains(answer, wayOut) {
			t.Errorf("%s: %d %s", outbox, status, answer)
		}
	}
}
