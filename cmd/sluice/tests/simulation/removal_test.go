package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/ports"
)

const (
	// The sink removalSink reads keptTopic, and at first also removedTopic.
	removalSink, keptTopic, removedTopic = "removal", "kept", "removed"
	// deniedTables is the directory of its silver tables, to which the fault silverDenied applies.
	deniedTables = "silver/removal/"
	// backlogSize is the number of records that are only in bronze when the topic is removed.
	backlogSize = 5

	removalRoute = "/connectors/" + removalSink
)

// removal is a sink from which a topic is removed while silver is behind.
type removal struct {
	*simCluster
	producer *kgo.Client
	// path is the sink's silver.path, and table the silver table of removedTopic.
	path, table string
}

// configure gives the sink some topics. Only removedTopic has a secret, whose exclusion is removed together with it.
func (r *removal) configure(topics ...string) {
	config := map[string]string{
		"connector.class": "LakehouseSink",
		"cdc.format":      "append",
		"topics":          strings.Join(topics, ","),
		"silver.path":     r.path,
	}

	exclusion := "topic.override." + removedTopic + ".silver.columns.exclude"
	if r.path == r.table { // The topics of one table must have the same settings.
		exclusion = "silver.columns.exclude"
	}
	if slices.Contains(topics, removedTopic) {
		config[exclusion] = "secret"
	}
	r.call("PUT", removalRoute+"/config", config, nil)
}

func (r *removal) send(id int) {
	record := &kgo.Record{Topic: removedTopic, Value: fmt.Appendf(nil, `{"id":%d,"secret":"x"}`, id)}
	r.must(r.producer.ProduceSync(r.t.Context(), record).FirstErr())
}

func (r *removal) awaitRows(path string, want int) {
	r.await(func() error {
		table, err := r.readNewest(path)
		if err != nil {
			return err
		}
		if len(table.rows) != want || slices.ContainsFunc(table.rows, func(x row) bool { return x["secret"] == "x" }) {
			return fmt.Errorf("%s has %v, want %d rows without secrets", path, table.rows, want)
		}
		return nil
	})
}

// fallBehind merges one record, and leaves backlogSize more in bronze until the cluster is repaired.
func (r *removal) fallBehind() {
	r.must(r.broker.CreateTopic(keptTopic, 1, nil))
	r.must(r.broker.CreateTopic(removedTopic, 1, nil))
	r.send(0)
	r.configure(keptTopic, removedTopic)
	r.awaitRows(r.table, 1)
	r.wait(15 * time.Second)

	for _, m := range r.enabled() {
		r.afflict(m, untilRepaired, silverDenied)
	}
	for id := range backlogSize {
		r.send(1 + id)
	}
	r.awaitRows("bronze/"+removedTopic, 1+backlogSize)
}

// whileStopped calls f while the sink has no tasks, and resumes it without the fault.
func (r *removal) whileStopped(f func()) {
	r.call("PUT", removalRoute+"/stop", nil, nil)
	r.wait(20 * time.Second)
	f()
	r.repair()
	r.call("PUT", removalRoute+"/resume", nil, nil)
}

func (r *removal) drop(path string) error {
	return r.try("DELETE", strings.TrimSuffix(tableRoute(path, ""), "/"), nil, nil)
}

// awaitEnd waits until silver has the backlog, and the sink has let go of the topic.
func (r *removal) awaitEnd() {
	r.awaitRows(r.table, 1+backlogSize)
	r.await(func() error { return r.drop("bronze/" + removedTopic) })
}

func (r *removal) awaitHealth(want, reason string) {
	r.await(func() error {
		var h health
		r.call("GET", "/sluice/v1"+removalRoute+"/health", nil, &h)
		if h.Health != want || !strings.Contains(h.Reason, reason) {
			return fmt.Errorf("the sink is %s: %s", h.Health, h.Reason)
		}
		return nil
	})
}

func (r *removal) outlastNodes() {
	r.configure(keptTopic)
	r.wait(25 * time.Second)
	r.send(-1) // The sink must not read this any more.
	for _, m := range r.enabled() {
		r.kill(m, time.Second)
	}

	r.repair()
	r.awaitNodes()
	r.awaitEnd()
	r.awaitHealth("ok", "")
}

func (r *removal) shareTask() {
	r.whileStopped(func() { r.configure(keptTopic) })
	r.awaitEnd()
	r.awaitHealth("ok", "")
}

func (r *removal) leaveNoTopic() {
	r.whileStopped(func() { r.configure("missing") })
	r.awaitEnd()
}

func (r *removal) changeSettings() {
	r.whileStopped(func() { r.configure(keptTopic) })
	r.awaitHealth("attention", "have new settings")
	r.awaitRows(r.table, 1)
	r.addTopicAgain()
}

func (r *removal) holdUpOthers() {
	r.configure(keptTopic)
	r.awaitHealth("attention", "held up the other topics")
	r.awaitHealth("attention", "readable: topic.override.removed.silver.columns.exclude.")
	r.repair()
	r.addTopicAgain()
}

func (r *removal) addTopicAgain() {
	r.configure(keptTopic, removedTopic)
	r.awaitRows(r.table, 1+backlogSize)
	r.awaitHealth("ok", "")
}

func (r *removal) dropTable() {
	r.configure(keptTopic)
	r.wait(25 * time.Second)
	if err := r.drop(r.table); err == nil || !strings.Contains(err.Error(), "still merging") {
		r.fatal("dropping a table that is being finished returns %v", err)
	}

	r.call("POST", "/sluice/v1"+removalRoute+"/notices/topic-unfinished/dismiss?table="+removedTopic, nil, nil)
	r.awaitHealth("ok", "")
	r.repair()
	r.wait(10 * time.Second)
	r.awaitRows(r.table, 1)
	r.must(r.drop(r.table))
}

func (r *removal) hideMore() {
	r.whileStopped(func() {
		r.configure(keptTopic)
		r.call("PATCH", removalRoute+"/config", map[string]string{"silver.columns.exclude": "id"}, nil)
	})
	r.awaitHealth("attention", "hides more columns")
	r.awaitRows(r.table, 1)
}

func (r *removal) dropFirst() {
	r.whileStopped(func() {
		r.configure(keptTopic)
		r.repair()
		r.must(r.drop(r.table))
	})

	r.wait(10 * time.Second)
	if _, err := r.readNewest(r.table); err == nil {
		r.fatal("the dropped table was created again")
	}
	r.awaitHealth("ok", "")
}

func TestTheBacklogOfARemovedTopic(t *testing.T) {
	port := ports.Consecutive(t, clusterPorts)
	for _, story := range []struct {
		name, path string
		nodes      int
		steps      func(*removal)
	}{
		{"outlasts all nodes", "${topic}", 3, (*removal).outlastNodes},
		{"shares its task", "${table}", 1, (*removal).shareTask},
		{"is all that the sink has", "${topic}", 1, (*removal).leaveNoTopic},
		{"is not merged with new settings", removedTopic, 1, (*removal).changeSettings},
		{"does not hold up other topics", "${table}", 1, (*removal).holdUpOthers},
		{"ignores no new exclusion", "${topic}", 1, (*removal).hideMore},
		{"can be abandoned", "${topic}", 1, (*removal).dropTable},
		{"ends with its table", "${topic}", 1, (*removal).dropFirst},
	} {
		t.Run(story.name, func(t *testing.T) {
			s := clusterSetup{kinds: []kind{plain}, founders: story.nodes, tinyLimits: true}
			simulateCluster(t, port, 1, s, func(c *simCluster) {
				r := &removal{simCluster: c, producer: c.newProducer(), path: deniedTables + story.path, table: deniedTables + removedTopic}
				defer r.producer.Close()

				r.fallBehind()
				story.steps(r)
				r.call("DELETE", removalRoute, nil, nil)
			})
		})
	}
}
