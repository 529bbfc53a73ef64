package node

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
)

// A snapshot that lacks most rows deletes them only when that is confirmed, also in a table that a restarted task has no changes for.
func TestSweepOverREST(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Topic("db", 1)
	n := startNode(t, br.Servers(), nil)

	for _, s := range []struct{ pos, rows int }{{100, 30}, {900, 2}} {
		for id := 1; id <= s.rows; id++ {
			flag := map[bool]string{false: "true", true: "last"}[id == s.rows]
			change := cdctest.Event{Op: "r", After: cdctest.ID(id), Snapshot: flag, Pos: s.pos, TsMs: 1790000000000 + int64(s.pos)}
			br.Put(broker.Rec("db", 0, cdctest.ID(id), change.String()))
		}
	}

	n.call("PUT", "/connectors/a/config", object("connector.class", "LakehouseSink", "topics", "db", "commit.interval.ms", "50",
		"silver.path", "silver/${table}"), 201)
	n.until("/sluice/v1/tables/silver%2Ft?optional=true", `"rows":30`)
	n.until("/sluice/v1/connectors/a/partitions", `"next":32`)
	n.call("PATCH", "/connectors/a/config", object("commit.interval.ms", "60"), 200)
	const sweep = "/sluice/v1/connectors/a/sweep?table="
	for _, wrong := range []string{"", "silver/t", "silver/t&answer=yes", "silver/none&answer=confirm", "silver/t&answer=confirm&snapshot=1"} {
		n.call("POST", sweep+wrong, "", 400)
	}

	status, text := 400, ""
	for try := 0; status == 400 && try < 200; try++ { // the second snapshot may not be merged yet
		time.Sleep(50 * time.Millisecond)
		status, text = n.try("POST", sweep+"silver/t&answer=confirm", "")
	}

	if status != 202 || !strings.Contains(text, "deleted") {
		t.Fatal(status, text)
	}
	n.until("/sluice/v1/tables/silver%2Ft", `"rows":2,`)
	n.call("POST", sweep+"silver/t&answer=reject", "", 400)
}
