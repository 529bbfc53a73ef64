package health

import (
	"cmp"
	"maps"
	"math"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/task/watchdog"
)

// Verdict is what an Observer has found wrong with a task. The zero value means that nothing is.
type Verdict struct {
	// Stalled is false if the task only needs attention.
	Stalled bool      `json:"stalled"`
	Since   time.Time `json:"since"`
	Reason  string    `json:"reason"`
}

// unknownPosition is that of a run in an input that it has not reported yet.
const unknownPosition = -1

// maxMissedEnds is the number of rounds for which the last ends are used if Kafka does not answer.
const maxMissedEnds = 1

// watch is what the Observer knows of one task.
type watch struct {
	status  cluster.TaskStatus
	stage   *class.Stage // nil if the task writes no table
	version uint64       // of the connector
	resting bool         // it is paused, stopped or failed, so nobody expects progress
	isNew   bool

	// root is the comparable form of the stage's lake, and digest identifies its inputs.
	root      string
	digest    uint64
	isStopped bool // its tables and offsets may be changed
	// inputs are the tasks whose output it reads. hasForeignInput reports that it also reads a table that no task writes.
	inputs          []*watch
	hasForeignInput bool
	complete        completeness
	sent            sent // if it is a source

	ends       map[partition]kafka.Offsets // nil unless all are known
	missedEnds int                         // rounds in a row

	running bool // its owner has a run that is not stuck
	silent  bool // its owner has not answered
	slack   time.Duration

	since   time.Time // when it last advanced, or had no input waiting
	due     time.Time // until when its run has explained that input waits
	awaited awaited   // by the reports of its run
	stored  stored
	verdict Verdict
	failure failure

	// grace is how much longer the Observer must see it stand still before it advises a restart.
	grace time.Duration

	// blockedAt is when its table was last seen to wait for an operator. After a move or a restart, the new run must find the cause again.
	blockedAt time.Time

	// awaitsCommit reports that its run waits for its next commit. intervalsEnd is when the task has waited for two commit intervals: its own,
	// and one that a move may have cost. No later interval explains the wait.
	awaitsCommit bool
	intervalsEnd time.Time
	// heldAt is when its partitions last waited for a rebuild or a reset. The commit intervals count from then.
	heldAt time.Time

	run        watchdog.Progress // as reported in this round, or the zero value
	interval   time.Duration     // the last one that the run has reported
	intervalAt time.Time         // when it did so
	backlog    backlog
	wait       wait
}

// failure is the last status in which a task was seen to have failed.
type failure struct {
	node, trace string
	since       time.Time // watch.since at that time, which changes when the task advances
}

// awaited has the positions in those inputs that were waiting when a task last advanced. The task advances again when it has moved in each
// of them, so a busy partition cannot hide one that does not advance.
type awaited map[string]int64

// advance takes the positions in the inputs that are waiting now, and reports whether the task has advanced.
func (a *awaited) advance(waiting map[string]int64) bool {
	for input, was := range *a {
		switch now, waits := waiting[input]; {
		case waits && was == unknownPosition: // a run that finds its position has not moved yet
			(*a)[input] = now
		case !waits || now > was:
			delete(*a, input)
		}
	}

	if len(*a) > 0 {
		return false
	}
	*a = waiting
	return true
}

// addUnmoved adds to waiting the awaited inputs in which a run has not moved. Their ends may have become unknown, which is no progress.
func (a *awaited) addUnmoved(waiting, reached map[string]int64) map[string]int64 {
	all := map[string]int64{}
	for input, was := range *a {
		if now, known := reached[input]; known && now == was {
			all[input] = was
		}
	}
	maps.Copy(all, waiting)
	return all
}

// firstDue returns the time from now until which a run has explained the wait of all awaited inputs.
func (a *awaited) firstDue(run watchdog.Progress) time.Duration {
	if len(*a) == 0 {
		return run.Due
	}
	first := time.Duration(math.MaxInt64)
	for input := range *a {
		first = min(first, run.DueFor(input))
	}
	return first
}

// update sets what the cluster has agreed on.
func (w *watch) update(status cluster.TaskStatus, stage *class.Stage, version uint64, resting bool) {
	if version != w.version || resting != w.resting || stage == nil {
		w.stored = stored{}
	}
	if stage == nil {
		w.wait = wait{}
	}

	hasNewStage := stage != nil && stage != w.stage
	w.status, w.stage = status, stage
	if hasNewStage {
		w.root = lineage.LakeRoot(stage.Lake)
		w.digest = w.inputsDigest()
	}

	w.version = version
	w.resting = resting
}

// noteEnds takes the ends of the connector's topics.
func (w *watch) noteEnds(all topicEnds) {
	if w.stage == nil {
		w.ends, w.missedEnds = nil, 0
		return
	}

	ends := map[partition]kafka.Offsets{}
	for _, p := range partitionsOf(w.stage) {
		offsets, known := all[p.topic].Readable[p.id]
		if !known {
			w.missedEnds++
			if w.endsLost() {
				w.ends = nil
			}
			return
		}
		ends[p] = offsets
	}

	w.ends, w.missedEnds = ends, 0
}

// endsLost reports whether Kafka has stopped telling the ends of the task's partitions.
func (w *watch) endsLost() bool { return w.missedEnds > maxMissedEnds }

// noteReport takes what the task's owner has reported.
func (w *watch) noteReport(now time.Time, rs reports, newest versions, limit time.Duration) {
	report := rs[w.status.Node]
	w.silent = report == nil && w.status.Node != ""
	wasRunning := w.running

	w.running, w.slack = false, 0
	w.run = watchdog.Progress{}
	switch {
	case w.resting:
		w.since = now
	case report == nil:
	default:
		run, found := report.Runs[w.status.ID.String()]
		w.run = run
		if !found || run.Stuck {
			break
		}

		w.running = true
		w.slack = run.Slack
		waiting := w.waiting(run.Reached, newest)
		if w.verdict.Stalled {
			waiting = w.awaited.addUnmoved(waiting, run.Reached)
		}

		if !wasRunning && len(waiting) > 0 { // a start is no progress
			w.awaited = waiting
		} else if w.awaited.advance(waiting) {
			w.noteAdvance(now, run)
		}

		w.noteDue(now, run)
		w.noteInterval(run.Interval, limit)
		w.forgetFormerInterval(now, run)
	}

	if w.isNew && !w.resting {
		w.adopt(now, rs.verdictOn(w.status.ID))
	}
	w.isNew = false
}

// noteAdvance records that a run has advanced in all inputs that are known to wait. If Kafka has not answered, more records may be waiting,
// so only the run's last step counts. Otherwise each move or restart during an outage of Kafka would keep the table ok for longer.
func (w *watch) noteAdvance(now time.Time, run watchdog.Progress) {
	at := now
	if w.missedEnds > 0 && w.readsKafka() {
		at = now.Add(-run.SinceStep)
	}

	if !at.Before(w.since) {
		w.since = at
		w.stored = stored{}
	}
}

func (w *watch) readsPartitions() bool { return w.stage != nil && w.stage.Kind == lineage.BronzeClaim }

func (w *watch) readsKafka() bool { return w.readsPartitions() && w.stage.Topics[0].ID != pipe.TopicID }

// judgedBySteps reports whether the ends of the task's partitions in Kafka are unknown, so that only its steps show whether it keeps up.
func (w *watch) judgedBySteps() bool { return w.endsLost() && w.readsKafka() }

// noteDue takes a run's explanation of why its input waits.
func (w *watch) noteDue(now time.Time, run watchdog.Progress) {
	if cause := run.Wait.Cause; cause == watchdog.Rebuild || cause == watchdog.Reset {
		w.heldAt = now
	}

	// A new run of partitions has nothing to say until it has read some records, so the explanation of the previous one holds.
	due := now.Add(w.awaited.firstDue(run))
	if !w.readsPartitions() || due.After(w.due) {
		w.due = due
	}
}

// noteInterval limits the time that waiting for commits explains, so that the task is overdue by limit at intervalsEnd.
func (w *watch) noteInterval(interval, limit time.Duration) {
	w.awaitsCommit = interval > 0
	if !w.awaitsCommit {
		return
	}

	w.interval = interval
	for _, begin := range []time.Time{w.since, w.heldAt} {
		if end := begin.Add(2 * interval); end.After(w.intervalsEnd) {
			w.intervalsEnd = end
		}
	}

	if latest := w.intervalsEnd.Add(-limit); w.due.After(latest) {
		w.due = latest
	}
}

// forgetFormerInterval drops the commit interval of an earlier run, whose properties may have been different. The run of a quiet table
// reports none that would replace it.
func (w *watch) forgetFormerInterval(now time.Time, run watchdog.Progress) {
	if run.Interval > 0 {
		w.intervalAt = now
	} else if coverageOf(run).Began.Before(now).After(w.intervalAt) {
		w.interval = 0
	}
}

// adopt takes over the verdict of a node that has watched the task for longer.
func (w *watch) adopt(now time.Time, v Verdict) {
	if v.Stalled && v.Since.Before(now) {
		w.verdict = v
		w.since = v.Since
	}
}

// waiting returns the positions that a run has reached in those of its inputs that are known to have more.
func (w *watch) waiting(reached map[string]int64, newest versions) (waiting map[string]int64) {
	for input, end := range w.inputEnds(newest) {
		position, known := reached[input]
		if !known {
			position = unknownPosition
		}
		if max(position, 0) >= end { // the first version of a bronze table has no rows
			continue
		}

		if waiting == nil {
			waiting = map[string]int64{}
		}
		waiting[input] = position
	}

	return waiting
}

// inputEnds returns the ends of the task's inputs, as far as they are known.
func (w *watch) inputEnds(newest versions) map[string]int64 {
	ends := map[string]int64{}
	switch {
	case w.stage == nil:
	case w.stage.Kind == lineage.BronzeClaim:
		for p, offsets := range w.ends {
			ends[strconv.Itoa(int(p.id))] = offsets.End
		}
	default:
		for i, path := range w.stage.Tables {
			if w.mergesInput(i) {
				ends[path] = newest[w.stage.Lake][path]
			}
		}
	}

	return ends
}

// mergesInput reports whether the task must keep up with one of its stage's tables. The offsets table of a topic without bronze has no
// rows. If the task seemed to wait for it, every node would list both logs once a minute, outside of commit.cost.limit.
func (w *watch) mergesInput(i int) bool {
	stage := w.stage
	return stage.Kind != lineage.SilverClaim || stage.Sink == nil || layout.Of(stage.Sink, stage.Topics[i].Name).HasRawRecords()
}

// overdue returns for how long the task has stood still beyond what its pacing explains. An input may wait for two intervals, since it
// can arrive just after a commit has begun. That does not apply to steps, which a run also completes while it waits for a commit.
func (w *watch) overdue(now time.Time) time.Duration {
	overdue := now.Sub(w.since)
	if w.stage != nil && !w.judgedBySteps() {
		overdue -= 2 * w.stage.Interval
	}
	return min(overdue, now.Sub(w.due)) - w.slack
}

// minRoundsOfGrace is the least number of rounds that use up a task's grace.
const minRoundsOfGrace = 3

// noteGrace takes the time since the last round. Little of a long gap counts, since this node was then frozen or waited for the lake.
func (w *watch) noteGrace(now time.Time, gap, limit time.Duration, isLakeDown bool) {
	watched := min(gap, limit/minRoundsOfGrace)
	w.grace = max(w.grace-watched, limit-max(w.overdue(now), 0), 0)
	if isLakeDown || w.stored.err != nil {
		w.grace = limit
	}
}

const mayRecover = "the task is late, but may still catch up by itself, as after an outage of a node or of the lake"

const noKafka = "the task reads nothing, and Kafka does not answer this node's requests for its partitions; " +
	"`sluice doctor` checks the brokers"

const missedCommits = "records are waiting, and the table has missed its commits; if its task was moved or restarted, " +
	"`sluice cluster status` shows whether nodes are failing"

// judge updates the verdict. A verdict stays until the task advances or explains itself, even if the evidence for it is lost.
func (w *watch) judge(now time.Time, limit time.Duration) {
	if w.status.State == cluster.Failed {
		w.failure = failure{node: w.status.Node, trace: w.status.Trace, since: w.since}
	}
	if w.running && strings.HasPrefix(w.status.Trace, apitypes.WaitingForRebuild) {
		w.blockedAt = now
	}

	if w.overdue(now) < limit {
		w.verdict = cmp.Or(w.verdictAfterMove(), w.verdictWithoutKafka())
		return
	}

	unknown := w.stage == nil || w.stored.err != nil || (w.readsPartitions() && w.endsLost())
	isSuspect := w.stored.confirmed || unknown || !w.running
	hasOtherCause := w.status.Node == "" || w.silent || w.stored.err != nil
	switch {
	case w.stored.confirmed && w.running && w.status.Health() == cluster.HealthAttention:
		w.verdict = Verdict{Since: w.since, Reason: "records are waiting"} // its trace says what for
	case w.stored.confirmed && !w.silent && now.Sub(w.blockedAt) < limit:
		w.verdict = Verdict{Since: w.since, Reason: "records are waiting"}
	case w.stored.confirmed && w.running && w.awaitsCommit && !w.verdict.Stalled:
		w.verdict = Verdict{Since: w.since, Reason: missedCommits}
	case isSuspect && !hasOtherCause && w.grace > 0:
		w.verdict = Verdict{Since: w.since, Reason: mayRecover}
	case w.stored.confirmed:
		w.verdict = Verdict{Stalled: true, Since: w.since, Reason: "records are waiting, but " + w.culprit()}
	case unknown && w.silent:
		w.verdict = Verdict{Since: w.since, Reason: "this node cannot tell whether the task makes progress, because " + w.culprit()}
	case unknown:
		w.verdict = Verdict{Stalled: true, Since: w.since, Reason: w.culprit()}
	case !w.running && !w.verdict.Stalled: // so many tasks stand still that it still waits for its examination
		w.verdict = Verdict{Since: w.since, Reason: w.culprit()}
	}
}

// verdictAfterMove keeps a failure visible while the task is tried on another node, since all nodes may have the same fault.
func (w *watch) verdictAfterMove() Verdict {
	f := w.failure
	if f.node == "" || f.node == w.status.Node || !f.since.Equal(w.since) {
		return Verdict{}
	}
	return Verdict{Since: w.since, Reason: "the task has not advanced since it failed on node " + f.node + ": " + f.trace}
}

// verdictWithoutKafka keeps a table from being ok if neither Kafka nor the task shows that it is up to date. It needs no waiting time,
// since a node that has just started cannot know for how long that has been so.
func (w *watch) verdictWithoutKafka() Verdict {
	lacksEnds := w.missedEnds > 0 && w.ends == nil && w.readsKafka()
	hasStepped := w.running && w.run.SinceStep != watchdog.Never
	if w.resting || !lacksEnds || hasStepped {
		return Verdict{}
	}
	return Verdict{Since: w.since, Reason: noKafka}
}

// culprit says why the task makes no progress, and what to do.
func (w *watch) culprit() string {
	restart := "`sluice connector restart " + w.status.ID.Connector + " --tasks` starts the task again"
	switch node := w.status.Node; {
	case node == "":
		return "no node owns the task; `sluice cluster status` shows whether the nodes can run tasks"
	case w.silent:
		return "its owner " + node + " does not answer; `sluice cluster status` shows the state of that node"
	case w.stored.err != nil:
		return "its table cannot be read; `sluice doctor` checks lake.url, the storage and the credentials"
	case w.judgedBySteps():
		return noKafka
	case w.running:
		return "the task on node " + node + " does not process its input; " + restart
	default:
		return "its owner " + node + " is not working on the task; " + restart
	}
}
