package node

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
)

// TestTablesOfEvents checks that the tables of an event store are listed like others, and that its tasks report their
// lag.
func TestTablesOfEvents(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	n.call("PUT", "/connectors/crm/config", object("name", "crm", "connector.class", "EventStore", "events.partitions", "1", "events.history",
		"true",
		"events.model", `{customer: {events: {Created: {set: "{'name': data.name}"}}}}`), 201)
	for status := 0; status != 200; {
		status, _, _, _ = n.send("POST", "/sluice/v1/events/crm/customer/C1/events", `[{"event_type": "Created", "event_data": {"name": "Ana"}}]`)
	}

	want := []string{"bronze/events.crm bronze", "events/crm events", "history/crm.customer silver", "silver/crm.customer silver"}
	var got []string
	type task struct {
		Name, State string
		Figures     *struct{ Lag *int64 }
	}

	var tasks []task
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		var tables []struct {
			Path, Kind, Connector string
			Rows                  int64
		}
		if err := json.Unmarshal([]byte(n.call("GET", "/sluice/v1/tables", "", 200)), &tables); err != nil {
			t.Fatal(err)
		}

		got = nil
		for _, table := range tables {
			if table.Connector == "crm" && table.Rows > 0 {
				got = append(got, table.Path+" "+table.Kind)
			}
		}

		if err := json.Unmarshal([]byte(n.call("GET", "/sluice/v1/connectors/crm/tasks", "", 200)), &tasks); err != nil {
			t.Fatal(err)
		}
		late := slices.ContainsFunc(tasks, func(x task) bool { return x.Figures == nil || x.Figures.Lag == nil || *x.Figures.Lag > 0 })
		if slices.Equal(got, want) && !late && len(tasks) == 5 {
			return
		}
	}

	text, _ := json.Marshal(tasks)
	t.Errorf("the tables are %q, want %q; the tasks are %s", got, want, text)
}
