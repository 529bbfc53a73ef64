//go:build real

package pages

import (
	"fmt"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/browser"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestConsoleAsksDebeziumForASnapshot(t *testing.T) {
	br := broker.Start(t)
	br.Topic("signals", 1)
	br.Topic("s.p.t", 1)
	br.Put(broker.Rec("s.p.t", 0, cdctest.ID(1), cdctest.Event{After: cdctest.ID(1), LSN: 1}.String()))

	base, start := cluster(t, br)
	up(t, base, start())
	p := browser.Start(t).Open(t, base+"/console", browser.Look{})

	const config = `{"connector.class": "LakehouseSink", "topics": "s.p.t", "debezium.topic.prefix": "s",
		"debezium.connector.class": "io.debezium.connector.postgresql.PostgresConnector",
		"debezium.signal.kafka.topic": "signals", "debezium.notification.sink.topic.name": "notifications"}`
	var status int
	p.Eval(t, fmt.Sprintf(`fetch("/connectors/lake/config", {method: "PUT", headers: {"Content-Type": "application/json"}, body: %q})`+
		`.then((answer) => answer.status)`, config), &status)
	expect.Equal(t, status, 201)

	p.Go(t, base+"/console/connectors/lake")
	p.Wait(t, `fetch("/sluice/v1/tables/silver%2Fs.p.t").then((r) => r.json()).then((table) => table.rows === 1)`)
	press(t, p, "[aria-label^='Copy again: ']")
	click(t, p, "Copy again")
	p.Wait(t, says("main", "Debezium was asked for a snapshot of p.t"))
	shots(t, p, "console-snapshot")
}
