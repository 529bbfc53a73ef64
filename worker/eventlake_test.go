package worker

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/eventstore"
)

func init() {
	eventstore.TableInterval, eventstore.TablePoll = 20*time.Millisecond, 10*time.Millisecond
}

// fact returns the record of an event for an offset.
func fact(t *testing.T, p int32, at int, id string, version int64, kind, data string) *kgo.Record {
	t.Helper()
	e := eventmodel.Event{
		ID:            fmt.Sprint(id, version),
		Type:          kind,
		AggregateType: "customer",
		AggregateID:   id,
		Version:       version,
		Data:          []byte(data),
		CreatedAt:     time.UnixMicro(1_790_000_000_000_000 + version).UTC(),
	}

	value, err := e.Encode()
	if err != nil {
		t.Fatal(err)
	}

	return &kgo.Record{
		Topic:     "events.crm",
		Partition: p,
		Key:       []byte(eventmodel.Key("customer", id)),
		Value:     value,
		Headers:   []kgo.RecordHeader{{Key: eventmodel.HeaderAt, Value: fmt.Append(nil, at)}},
	}
}

// From the topic of a store to its event table, its read model and its history, and then with a model that computes
// other rows from the same events.
func TestEventsInTheLake(t *testing.T) {
	w := newWorld(t, mem.New("lake"))
	w.b.Topic("events.crm", 2)
	w.b.Put(
		&kgo.Record{Topic: "events.crm"}, // a barrier
		fact(t, 0, 1, "C1", 1, "Created", `{"name":"Ana","city":"Lisbon"}`),
		fact(t, 0, 9, "C1", 2, "Moved", `{"city":"void"}`),
		fact(t, 0, 3, "C1", 2, "Moved", `{"city":"Porto"}`),
		&kgo.Record{Topic: "events.crm", Partition: 1, Key: []byte("customer/C2"), Value: []byte(`{"by":"a stranger"}`)},
		fact(t, 1, 1, "C2", 1, "Created", `{"name":"Bo","city":"Oslo"}`),
	)

	w.start()
	store := func(version uint64, column string) cluster.Connector {
		return cluster.Connector{
			Name:    "crm",
			Version: version,
			Target:  cluster.TargetRunning,
			Config: map[string]string{
				"connector.class":   "EventStore",
				"lake.url":          "mem://lake",
				"events.partitions": "2",
				"events.history":    "true",
				"events.model": `{customer: {events: {Created: {set: "{'name': data.name, '` + column + `': data.city}"}, Moved: {set: "{'` + column +
					`': data.city}"}}}}`,
			},
		}
	}

	tasks := []cluster.Task{{ID: cluster.TaskID{Connector: "crm", Kind: cluster.PartitionTask, Topic: "events.crm", Group: 2}}}
	for _, table := range []string{"events/crm", "silver/crm.${table}", "history/crm.${table}"} {
		tasks = append(tasks, cluster.Task{
			ID:     cluster.TaskID{Connector: "crm", Kind: cluster.TableTask, Table: table},
			Topics: []string{"events.crm"},
		})
	}

	w.c.set(func() { w.c.conns, w.c.mine = []cluster.Connector{store(1, "city")}, own(1, tasks...) })
	have := func(path, columns string, want ...string) {
		t.Helper()
		until(t, fmt.Sprint(path, " has ", want), func() bool {
			if there, err := class.TableExists(t.Context(), w.lake, path); err != nil || !there {
				return false
			}
			got := texts(t, w.lake, path, strings.Fields(columns)...)
			for _, line := range want {
				if got[line] != 1 {
					return false
				}
			}

			return len(got) == len(want)
		})
	}

	have("events/crm", "event_id _offset", "event_id=C110 _offset=1 ", "event_id=C120 _offset=3 ", "event_id=C210 _offset=1 ")
	have("silver/crm.customer", "aggregate_id version city", "aggregate_id=C10 version=2 city=Porto0 ",
		"aggregate_id=C20 version=1 city=Oslo0 ")
	have("history/crm.customer", "aggregate_id version city", "aggregate_id=C10 version=1 city=Lisbon0 ",
		"aggregate_id=C10 version=2 city=Porto0 ", "aggregate_id=C20 version=1 city=Oslo0 ")
	have("bronze/_dead_letters", "topic partition offset", "topic=events.crm0 partition=1 offset=0 ")
	until(t, "the tasks say that they are up to date", func() bool {
		lags := map[string]int64{}
		for _, f := range w.rt.Figures("crm") {
			lags[f.ID.Table] = f.Lag
			if f.ID.Table == "events/crm" && (f.Records != 3 || f.Rows != 3) {
				return false
			}
		}
		return maps.Equal(lags, map[string]int64{"": 0, "events/crm": 0, "silver/crm.${table}": 0, "history/crm.${table}": 0})
	})

	w.c.set(func() { w.c.conns, w.c.mine = []cluster.Connector{store(2, "town")}, own(2, tasks...) })
	columns := func() string {
		table, err := delta.Open(t.Context(), w.lake, "silver/crm.customer")
		if err != nil {
			t.Fatal(err)
		}
		return table.Cached().Schema().String()
	}

	until(t, "the read model is rebuilt", func() bool { return strings.Contains(columns(), `"town"`) })
	have("silver/crm.customer", "aggregate_id version town", "aggregate_id=C10 version=2 town=Porto0 ",
		"aggregate_id=C20 version=1 town=Oslo0 ")
	if s := columns(); strings.Contains(s, `"city"`) {
		t.Errorf("the read model has columns of the old model: %s", s)
	}
}
