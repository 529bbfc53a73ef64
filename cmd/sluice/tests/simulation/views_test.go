package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/worker/erase"
)

const (
	// viewsTopic is also the name of its sink, which has no bronze table. So each node that owns a partition writes the table.
	viewsTopic      = "views"
	viewsPartitions = 3
	// viewsPerColumn is the number of events after which they get another member, for whose column the writers race.
	viewsPerColumn = 16
)

func (a *application) createViewsSink() {
	a.call("PUT", "/connectors/"+viewsTopic+"/config", map[string]string{
		"connector.class":     "LakehouseSink",
		"cdc.format":          "append",
		"bronze.enabled":      "false",
		"topics":              viewsTopic,
		"silver.path":         eventsPath(viewsTopic),
		"commit.interval.ms":  "4000",
		"silver.partition.by": "day(at)",
		"silver.sort.by":      sortedBy,
	}, nil)
	a.moreConnectors = append(a.moreConnectors, viewsTopic)
}

// viewColumn returns the member that only some of the views have. The names repeat, so that a long run does not get a wide table.
func viewColumn(id int64) string { return fmt.Sprint("extra", id/viewsPerColumn%8) }

func viewRecord(id int64) *kgo.Record {
	value := fmt.Appendf(nil, `{"id":%d,"at":%q,%q:%[1]d}`, id, eventTime(id), viewColumn(id))
	return &kgo.Record{Topic: viewsTopic, Partition: int32(id % viewsPartitions), Value: value}
}

// checkViews fails the run if a row lacks the value of a column that was added while others were writing.
func (a *application) checkViews(table *content) {
	for _, r := range table.rows {
		if r["note"] == "" && r[viewColumn(int64(r.number("id")))] != r["id"] {
			a.fatal("version %d of %s has a wrong row: %v", table.Version, eventsPath(viewsTopic), r)
		}
	}
}

// viewWriters waits until the partitions of the views have several owners, and returns the machine of each partition.
func (a *application) viewWriters() []*machine { return a.viewOwners(true) }

// viewOwners is like viewWriters, but may accept a single owner, which a change of the configuration can leave.
func (a *application) viewOwners(needsSeveral bool) (writers []*machine) {
	a.await(func() error {
		tasks, err := a.assignments(viewsTopic)
		writers = nil
		for _, t := range tasks {
			if t.Table == "" && t.Node != "" {
				writers = append(writers, a.machine(t.Node))
			}
		}

		areSeveral := slices.ContainsFunc(writers, func(m *machine) bool { return m != writers[0] })
		if len(writers) < viewsPartitions || (needsSeveral && !areSeveral) {
			return fmt.Errorf("the partitions of %s do not have several owners: %v (%v)", viewsTopic, tasks, err)
		}
		return nil
	})
	return writers
}

// eraseVisitor sends views of a person to all partitions, and erases them while a writer that has some in memory has a fault.
func (a *application) eraseVisitor(start func(*simCluster, *machine, time.Duration)) {
	a.serial++
	note := fmt.Sprintf("VISITOR-%d-", a.serial)
	visit := func() {
		for partition := range int32(viewsPartitions) {
			a.serial++
			value := fmt.Appendf(nil, `{"id":%d,"at":%q,"note":%q}`, -a.serial, eventTime(0), note)
			record := &kgo.Record{Topic: viewsTopic, Partition: partition, Value: value}
			a.must(a.producer.ProduceSync(a.t.Context(), record).FirstErr())
		}
	}

	a.awaitVoters()
	visit()
	a.wait(2 * sendEvery * viewsPartitions)
	a.awaitEvents()
	writer := a.viewWriters()[0]
	visit()
	a.wait(tick)

	start(a.simCluster, writer, untilRepaired)
	a.chooseNode()
	a.locked(func() { a.erasing = true })
	a.hasErased = true
	var receipt erase.Receipt
	where := map[string]any{"column": "note", "values": []string{note}}
	a.call("POST", tableRoute(eventsPath(viewsTopic), "erase"), map[string]any{"where": where}, &receipt)
	a.owed.erasures[receipt.ID] = erasure{plain, note}
	a.await(a.finished)
	a.repair()
}

func TestViewsAreAppendedOnceWhileTheirWritersFail(t *testing.T) {
	port := ports.Consecutive(t, clusterPorts)
	for name, fail := range map[string]func(*application){
		"cut off":              func(a *application) { a.cutOffFor(a.viewWriters()[0], 13*time.Second) },
		"frozen":               func(a *application) { a.freezeAtNextWrite(a.viewWriters()[1], 20*time.Second) },
		"killed":               func(a *application) { a.kill(a.viewWriters()[2], 2*time.Second) },
		"erased while cut off": func(a *application) { a.eraseVisitor((*simCluster).cutOffFor) },
		"erased while frozen":  func(a *application) { a.eraseVisitor((*simCluster).freezeAtNextWrite) },
	} {
		t.Run(name, func(t *testing.T) {
			s := clusterSetup{kinds: []kind{plain}, uploadTime: 1100 * time.Millisecond, founders: 3, latency: 2 * time.Millisecond}
			simulateCluster(t, port, 1, s, func(c *simCluster) { c.withEvents(1, fail) })
		})
	}
}
