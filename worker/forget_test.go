package worker

import (
	"errors"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink/tabletask"
)

// TestHistoryDoesNotRemember: changes that were decoded before an erasure are in memory still, since another read model lags. A history
// that is made now has nothing of them.
func TestHistoryDoesNotRemember(t *testing.T) {
	lake := storetest.Wrap(mem.New("lake")).Fail(storetest.Write, "silver/crm.customer/_delta_log/", errors.New("the folder is closed"))
	w := newWorld(t, lake)
	w.b.Topic("events.crm", 1)
	w.b.Topic("events.crm.keys", 1)
	w.start()
	crm := cluster.Connector{
		Name:    "crm",
		Version: 1,
		Target:  cluster.TargetRunning,
		Config: map[string]string{
			"connector.class":        "EventStore",
			"lake.url":               "mem://lake",
			"events.partitions":      "1",
			"events.history":         "true",
			"events.personal.secret": "the master key of this test and of no other",
			"events.model":           `{customer: {personal: [name], events: {Named: {set: "{'name': data.name, 'city': data.city}"}}}}`,
		},
	}

	task := func(kind cluster.Kind, group int32, table string) cluster.Task {
		id := cluster.TaskID{Connector: "crm", Kind: kind, Group: group, Table: table}
		if kind == cluster.TableTask {
			return cluster.Task{ID: id, Topics: []string{"events.crm"}}
		}
		id.Topic = "events.crm"
		return cluster.Task{ID: id, Partitions: []int32{0}}
	}

	tasks := []cluster.Task{task(cluster.PartitionTask, 0, ""), task(cluster.PartitionTask, 1, ""),
		task(cluster.TableTask, 0, "silver/crm.${table}")}
	w.c.set(func() { w.c.conns, w.c.mine = []cluster.Connector{crm}, own(1, tasks...) })
	do := func(q *ask.Request) {
		t.Helper()
		q.Type, q.ID = "customer", "C1"
		until(t, "the store answers", func() bool {
			p := w.rt.EventStores().Get("crm", 0)
			if p == nil {
				return false
			}
			_, err := p.Do(t.Context(), q)
			return err == nil
		})
	}

	inMemory := func() int {
		return w.rt.sinks.CountHot(func(c *connectors.Change) bool { return c.After.Get("name").Str == "Marietta" })
	}
	until(t, "the read model is followed", w.rt.sinks.WantsHot)

	// Memory is only a shortcut, which an event misses if the task restarts just then. So events are sent until one has taken it.
	sent := 0
	var sentAt time.Time
	until(t, "an event is in memory", func() bool {
		if inMemory() > 0 {
			return true
		}
		if time.Since(sentAt) > 5*time.Second {
			do(&ask.Request{Events: []eventmodel.Event{{Type: "Named", Data: []byte(`{"name":"Marietta","city":"Ghent"}`)}}})
			sent++
			sentAt = time.Now()
		}
		return false
	})
	do(&ask.Request{Erase: true})

	const path = "history/crm.customer"
	w.c.set(func() { w.c.mine = own(1, append(tasks, task(cluster.TableTask, 0, "history/crm.${table}"))...) })
	until(t, "the history is there, and was rebuilt", func() bool {
		if there, err := class.TableExists(t.Context(), w.lake, path); err != nil || !there {
			return false
		}
		rows := texts(t, w.lake, path)
		for row := range rows {
			if strings.Contains(row, "Marietta") {
				t.Fatalf("the history has %v", rows)
			}
		}

		_, err := w.lake.Get(t.Context(), path+"/"+tabletask.ForgottenObject)
		stored, failed := lifecycle.Read(t.Context(), w.lake, path)
		return err == nil && failed == nil && !stored.Rebuilds() && len(rows) == sent+1
	})

	if inMemory() == 0 {
		t.Error("the test is for changes that stay in memory")
	}
}
