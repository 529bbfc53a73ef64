package node_test

import (
	"bytes"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
)

func TestInformationAlarmsNobody(t *testing.T) {
	t.Parallel()
	s := startScene(t, incident{config: []string{"silver.standby.replicas=1"}})
	s.teams = true // adds a column
	s.put(s.change("c", 4))
	s.awaitRows(1, 2, 3, 4)
	s.Until("/sluice/v1/connectors/shop/health", `{"health":"ok","notices":0,"information":2}`)
	s.Until("/sluice/v1/connectors/total/health", `"health":"ok"`)
	s.awaitHealthy()

	status := s.run(0, "status", "shop", "--check")
	if !strings.Contains(status, "standby-missing") || !strings.Contains(status, "team was added") {
		t.Errorf("the status does not list the information:\n%s", status)
	}
	if out := s.run(0, "sql", "-o", "csv", "SELECT n FROM gold.total"); strings.Join(strings.Fields(out), " ") != "n 10" {
		t.Errorf("the query prints %q, want no warning", out)
	}
	if _, metrics := s.Try("GET", "/metrics", ""); strings.Contains(metrics, "sluice_connector_notices{") {
		t.Error("the metrics count information")
	}

	s.run(0, "connector", "put", "shop", "--patch", "silver.standby.replicas=0")
	s.Until("/sluice/v1/connectors/shop/health", `"information":1`)
}

func TestSnapshotResolvesDeadLetters(t *testing.T) {
	t.Parallel()
	for _, x := range []incident{{name: "one table"}, {name: "many tables", config: manyTables, table: "silver/many.orders"}} {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			s := startScene(t, x)
			lost := s.change("d", 2)
			lost.Value = bytes.TrimSuffix(lost.Value, []byte("}"))
			s.put(lost)
			s.awaitReport("dead-letters")
			s.sendSnapshot()
			s.awaitLetters(0, 1, 0)
			s.awaitRows(1, 3)
			s.awaitHealthy()
		})
	}
}

func TestAdviceShowsTheValueThatBreaksGold(t *testing.T) {
	t.Parallel()
	s := startScene(t, incident{})
	s.run(0, "connector", "put", "total", "--patch", "gold.query=SELECT sum(CAST(id AS smallint)) AS n FROM silver.orders")
	s.put(s.change("c", 987654))
	s.Until("/sluice/v1/connectors/total/notices", "query-fails")
	if status := s.run(0, "status", "total"); strings.Contains(status, "987654") {
		t.Errorf("the status shows the value:\n%s", status)
	}

	advice := s.status("total").Notices[0].Repair
	if out := s.run(1, strings.Fields(advice)[1:]...); !strings.Contains(out, "987654") {
		t.Errorf("%s does not show the value: %s", advice, out)
	}
}

// A sink that is restored while it is paused does not know which topics match its pattern.
func TestTablesOfASinkThatHasNotRunAreNotAbandoned(t *testing.T) {
	t.Parallel()
	s := startScene(t, incident{})
	s.run(0, "connector", "delete", "shop")
	s.Until("/sluice/v1/connectors/total/notices", "input-abandoned")
	config := map[string]string{"name": "shop", "connector.class": "LakehouseSink", "topics.regex": "ord.*"}
	_, err := s.Coordinator().Create(t.Context(), "shop", config, cluster.TargetPaused)
	s.must(err)
	s.Until("/sluice/v1/connectors/total/notices", "[]")
	s.Until("/sluice/v1/connectors/total/health", "connector shop, which writes silver/orders, is paused")
	s.run(0, "connector", "resume", "shop")
	s.awaitHealthy()
}
