package database

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/capture"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAdviceForDebeziumNeedsNoSourceOfSluice(t *testing.T) {
	cascade := capture.Finding{
		Table:    capture.TableID{Schema: "shop", Name: "items"},
		Text:     "set verify.interval.ms",
		Repair:   "sluice source snapshot shop shop.items",
		Cascades: "1",
	}

	var out strings.Builder
	Print(&out, ForDebezium(map[string]string{"connector.class": "io.debezium.connector.mysql.MySqlConnector"}, []capture.Finding{cascade}))
	expect.Contains(t, out.String(), `"data-collections": ["shop.items"]`)
	for _, unwanted := range []string{"sluice source", "verify.interval.ms", "PUBLICATION"} {
		expect.Equal(t, strings.Contains(out.String(), unwanted), false, unwanted)
	}
}

func TestARunningDebeziumIsReadyAndLearnsAboutNewTables(t *testing.T) {
	props := map[string]string{"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "publication.name": "shop"}
	found := ForDebezium(props, []capture.Finding{{Text: "stop that program", SlotInUse: true, Warning: true}})

	expect.Contains(t, found[0].Text, "expected if this connector is already running")
	expect.Contains(t, found[1].Text, "ALTER PUBLICATION shop ADD TABLE")
	expect.Equal(t, found[0].Ready() && found[1].Ready(), true)
}
