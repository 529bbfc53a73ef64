package worker

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
)

// The tables of all classes get the settings as properties, lose their old versions, and continue to be written.
func TestVersionsExpireInEveryClass(t *testing.T) {
	t.Parallel()
	lake := mem.New("lake")
	lake.SetClock(func() time.Time { return time.Now().Add(-2 * time.Hour) })
	w := newWorld(t, lake)
	w.b.Topic(topic, 1)
	w.b.Topic("events.crm", 1)
	w.b.Put(&kgo.Record{Topic: "events.crm"}, fact(t, 0, 1, "C1", 1, "Created", `{}`))
	w.start()
	table := func(connector, path string) cluster.Task {
		return cluster.Task{ID: cluster.TaskID{Connector: connector, Kind: cluster.TableTask, Table: path}, Topics: []string{"events.crm"}}
	}
	run := func(epoch uint64, settings map[string]string) {
		conns := []cluster.Connector{connector("c"), configured("g", "LakehouseGold"), configured("crm", "EventStore events.partitions=1")}
		conns[1].Config["gold.query"] = `SELECT id FROM silver."` + topic + `"`
		for i := range conns {
			conns[i].Version = epoch
			maps.Copy(conns[i].Config, settings)
		}

		w.c.set(func() {
			w.c.conns = conns
			w.c.mine = own(epoch, partitionTask(0, 0), tableTask(), table("g", "gold/g"), table("crm", "events/crm"),
				cluster.Task{ID: cluster.TaskID{Connector: "crm", Kind: cluster.PartitionTask, Topic: "events.crm", Group: 1}})
		})
	}

	run(1, nil)
	for i := range 2 {
		w.produce(0, i, 1)
		until(t, "the rows are in gold", func() bool { return w.tableRows("gold/g") == int64(i+1) })
	}
	until(t, "the event is in its table", func() bool { return w.tableRows("events/crm") == 1 })
	lake.SetClock(time.Now)
	run(2, map[string]string{"versions.max": "1000", "versions.retention.ms": "3600000"})

	for _, path := range []string{"bronze/" + topic, "silver/" + topic, "gold/g", "bronze/events.crm", "events/crm"} {
		until(t, "old versions of "+path+" have expired", func() bool {
			tab, err := delta.Open(t.Context(), lake, path)
			if err != nil {
				return false
			}
			limit, _ := tab.Cached().VersionLimit()
			oldest, _ := tab.Cached().OldestVersion(t.Context())
			return limit.Max == 1000 && limit.MaxAge == time.Hour && oldest > 0
		})
	}

	w.produce(0, 2, 1)
	until(t, "a new row is in gold", func() bool { return w.tableRows("gold/g") == 3 })

	isAboutTotal := func(n notice.Notice) bool { return n.Kind == "order-as-text" } // The events have their amounts in quotes.
	if all := slices.DeleteFunc(w.notices.All(), isAboutTotal); len(all) > 0 {
		t.Errorf("notices: %v", all)
	}
}
