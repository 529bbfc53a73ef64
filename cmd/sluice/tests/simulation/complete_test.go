package simulation

import (
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/ports"
)

// The checks in this file know only when the application wrote, what the lake has, and what the manual promises.

// listedTable is a table as a node lists it.
type listedTable struct {
	health
	CompleteAsOfMs *int64 `json:"complete_as_of_ms"`
}

// promises has what the checks need beyond the database. It is safe for concurrent use.
type promises struct {
	mu sync.Mutex
	// eventsSent has the time at which Kafka had acknowledged each event, by its ID.
	eventsSent []time.Time
	// judged has the paths of the tables that are not new, and for which no rebuild or copy may be running.
	judged map[string]bool
	// filtersViews reports that every fifth view may be missing on purpose.
	filtersViews atomic.Bool
}

func (p *promises) noteSent(events int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.eventsSent = append(p.eventsSent, slices.Repeat([]time.Time{time.Now()}, events)...)
}

func (p *promises) setJudged(isJudged bool, paths ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.judged == nil {
		p.judged = map[string]bool{}
	}
	for _, path := range paths {
		p.judged[path] = isJudged
	}
}

func (c *simCluster) databasePaths() []string { return slices.Collect(maps.Keys(c.busyTables())) }

// okLimit returns the age up to which the manual lets a table be ok.
func (c *simCluster) okLimit(path string) time.Duration {
	interval := 4 * time.Second // the longest commit interval of the sinks
	if c.billed {
		interval = time.Minute
	}

	limit := time.Minute + 2*interval
	if path == goldPath {
		return 2 * limit
	}
	return limit
}

// checkTime fails the run if a table lacks a change from before its time, or is ok although it has lacked one for too long. missing is
// when the oldest change was made that the table lacked after it was listed, or zero.
func (c *simCluster) checkTime(p *process, listed []listedTable, listedAt time.Time, path string, missing time.Time) {
	i := slices.IndexFunc(listed, func(t listedTable) bool { return t.Path == path })
	if i < 0 || missing.IsZero() {
		return
	}

	if ms := listed[i].CompleteAsOfMs; ms != nil && time.UnixMilli(*ms).After(missing) {
		c.fail("%s calls %s complete as of %v, but it lacks a change from %v", p.machine, path, time.UnixMilli(*ms).Sub(c.began),
			missing.Sub(c.began))
	}

	c.promises.mu.Lock()
	defer c.promises.mu.Unlock()
	if age := listedAt.Sub(missing); listed[i].Health == "ok" && c.promises.judged[path] && age > c.okLimit(path) {
		c.fail("%s calls %s ok, but it lacks a change from %v ago", p.machine, path, age)
	}
}

// firstChangeAfter returns the time of the first transaction after x that has changed the rows of a table, or zero.
func (c *simCluster) firstChangeAfter(x *transaction, path string) time.Time {
	for _, next := range c.db.all() {
		for _, k := range c.busy() {
			isShown := path == goldPath || path == c.path(k)
			if isShown && next.commit > x.commit && sum(next.tables[k].rows) != sum(x.tables[k].rows) {
				return next.at
			}
		}
	}
	return time.Time{}
}

// firstMissingEvent returns when the first event was sent that a topic's table lacks, or zero.
func (c *simCluster) firstMissingEvent(topic string) time.Time {
	c.promises.mu.Lock()
	sent := c.promises.eventsSent
	c.promises.mu.Unlock()
	if len(sent) == 0 {
		return time.Time{}
	}

	table, err := c.readNewest(eventsPath(topic))
	if err != nil { // it does not exist yet
		return time.Time{}
	}
	ids := map[string]bool{}
	for _, r := range table.rows {
		ids[r["id"]] = true
	}

	for id, at := range sent {
		mayBeFiltered := topic == viewsTopic && id%5 == 0 && c.promises.filtersViews.Load()
		if !ids[strconv.Itoa(id)] && !mayBeFiltered {
			return at
		}
	}
	return time.Time{}
}

// The uploads are so slow that every node is asked while the tables catch up.
func TestATableThatCatchesUpIsNotOK(t *testing.T) {
	const outage = 90 * time.Second
	port := ports.Consecutive(t, clusterPorts)
	for name, interrupt := range map[string]func(*simCluster){
		"an outage of Kafka": func(c *simCluster) { c.wait(time.Until(c.loseKafkaEverywhere(outage))) },
		"a pause": func(c *simCluster) {
			c.call("PUT", "/connectors/"+sinkName+"/pause", nil, nil)
			c.wait(outage)
			c.call("PUT", "/connectors/"+sinkName+"/resume", nil, nil)
		},
		"a crash of all nodes": func(c *simCluster) {
			for _, m := range c.enabled() {
				c.kill(m, outage)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := clusterSetup{kinds: []kind{plain}, variablePath: true, uploadTime: sampleEvery + time.Second, founders: 3}
			simulateCluster(t, port, 1, s, interrupt)
		})
	}
}

func TestARollingRestartKeepsTheTimesAndRaisesNoAlarm(t *testing.T) {
	s := clusterSetup{kinds: []kind{plain, quiet}, founders: 3}
	simulateCluster(t, ports.Consecutive(t, clusterPorts), 1, s, func(c *simCluster) {
		c.wait(2 * time.Minute) // No table is new any more, and the quiet one has been idle for longer than its limit.
		for _, m := range c.shuffled() {
			c.stop(m)
			c.awaitStopped(m)
			c.await(func() error { return m.ask("/readyz", nil) })
			c.wait(tick) // for the answers to the first round

			for range 10 {
				c.expectAllOKAndKnown()
				c.wait(time.Second)
			}
		}
	})
}

func (c *simCluster) expectAllOKAndKnown() {
	for _, m := range c.enabled() {
		var tables []listedTable
		c.must(m.ask("/sluice/v1/tables", &tables))
		for _, table := range tables {
			if table.Health != "ok" || table.CompleteAsOfMs == nil {
				c.fatal("%s lists %+v", m, table)
			}
		}
	}
}
