package health

import (
	"cmp"
	"maps"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/task/watchdog"
)

// causeTexts has cluster.Wait.Reason and cluster.Wait.Property for each cause.
var causeTexts = map[watchdog.Cause]struct{ reason, property string }{
	watchdog.Interval:  {"the next commit", "commit.interval.ms"},
	watchdog.CostLimit: {"the next commit under the cost limit", "commit.cost.limit"},
	watchdog.Source:    {"the source to begin the next commit", "commit.interval.ms"},
	watchdog.Kafka:     {"Kafka to deliver them", ""},
	watchdog.CPU:       {"CPU time", ""},
	watchdog.Memory:    {"memory", "memory.limit"},
	watchdog.Store:     {"the lake's storage to answer", ""},
	watchdog.Registry:  {"the schema registry", "value.converter.schema.registry.url"},
	watchdog.Rebuild:   {"a rebuild of the table", ""},
	watchdog.Reset:     {"a reset of the offsets", ""},
	watchdog.Task:      {"a task that is not making progress", ""},
}

// describeWait returns the task's wait as that of a table.
func (w *watch) describeWait(table string) *cluster.Wait {
	cause := w.wait.cause
	out := &cluster.Wait{
		Table:      table,
		Cause:      string(cause),
		Reason:     cmp.Or(causeTexts[cause].reason, string(cause)), // a later release may have more causes
		Property:   causeTexts[cause].property,
		SinceMs:    w.wait.since.UnixMilli(),
		IntervalMs: w.wait.interval.Milliseconds(),
	}
	if !w.wait.until.IsZero() {
		out.UntilMs = w.wait.until.UnixMilli()
	}

	switch {
	case cause == watchdog.CPU, cause == watchdog.Memory:
		out.Reason += " on node " + w.status.Node
	case cause == watchdog.Interval && w.stage.Kind == lineage.GoldClaim:
		out.Property = "gold.interval.ms"
	}
	return out
}

// expiredAfter is the time after a wait's expected end by which another round should have replaced it.
const expiredAfter = 10 * time.Second

// blameTaskIfExpired corrects a wait of a stalled connector. A lake that hangs also delays the rounds, so the reason may be out of date.
func blameTaskIfExpired(w cluster.Wait) *cluster.Wait {
	if w.UntilMs != 0 && time.Since(time.UnixMilli(w.UntilMs)) > expiredAfter {
		w.Cause = string(watchdog.Task)
		w.Reason = causeTexts[watchdog.Task].reason
		w.Property = ""
		w.UntilMs = 0
	}
	return &w
}

// logWaitEvery is how often the log repeats a reason for a connector.
const logWaitEvery = time.Hour

// loggedWait is what a line in the log has said.
type loggedWait struct {
	connector, cause string
	behind           bool
}

// logWaits logs that the cost limit delays a connector, or that it is behind, with one of its tables as an example.
func (ob *Observer) logWaits(waits map[cluster.TaskID]*cluster.Wait, now time.Time) {
	maps.DeleteFunc(ob.logged, func(_ loggedWait, at time.Time) bool { return now.Sub(at) >= logWaitEvery })

	for id, w := range waits {
		deadline := ob.watches[id].complete.deadline()
		isBehind := !deadline.IsZero() && now.After(deadline)
		line := loggedWait{id.Connector, w.Cause, isBehind}
		isNotable := isBehind || w.Cause == string(watchdog.CostLimit)
		if !isNotable || !ob.logged[line].IsZero() {
			continue
		}

		ob.logged[line] = now
		log := ob.o.Logger.With("connector", id.Connector, "table", w.Table, "turn", (time.Duration(w.IntervalMs) * time.Millisecond).String())
		if isBehind {
			log.Warn(cluster.TraceBehind + w.Text())
		} else {
			log.Info(w.Text())
		}
	}
}
