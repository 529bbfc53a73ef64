package node

import (
	"log/slog"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
)

// On a quiet topic, notices about a table outlast other settings, and end when the table is not the connector's any more.
func TestNoticesOfDamageOutlastConfigurations(t *testing.T) {
	br := broker.Start(t)
	br.Topic("shards", 1)
	n := startNode(t, br.Servers(), slog.DiscardHandler)
	for i, server := range []string{"east", "west"} {
		br.Put(broker.Rec("shards", 0, `{"id":1}`, cdctest.Event{After: `{"id":1,"ssn":"1-2"}`, LSN: i + 1, Server: server}.String()))
	}

	put := func(status int, more ...string) {
		n.call("PUT", "/connectors/c/config?reveal=true", object(append([]string{"connector.class", "LakehouseSink", "topics", "shards",
			"commit.interval.ms", "50", "silver.columns.exclude", "socal", "silver.rebuild.automatic", "false"}, more...)...), status)
	}

	const notices = "/sluice/v1/connectors/c/notices"
	put(201)
	n.until(notices, "keys-collide")
	n.until(notices, "column-unknown")
	put(200, "silver.columns.mask", "ssn", "silver.columns.mask.salt", "s")
	if text := n.until(notices, "values-readable"); !strings.Contains(text, "keys-collide") || !strings.Contains(text, "column-unknown") {
		t.Errorf("a new mask has ended other notices: %s", text)
	}

	put(200, "silver.path", "silver/apart", "silver.shards", "silver/apart")
	n.until("/sluice/v1/connectors/c/tasks", "silver/apart")
	if text := n.call("GET", notices, "", 200); strings.Contains(text, "keys-collide") || strings.Contains(text, "values-readable") {
		t.Errorf("notices of the former table: %s", text)
	}
}
