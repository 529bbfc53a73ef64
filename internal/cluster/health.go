package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
)

// Health says whether the tables of a connector can be trusted. It is derived from progress and notices, and stands
// beside the states of Kafka Connect. Larger values are worse.
type Health uint8

const (
	// HealthOK means that all tasks keep up with their input, and that no notice needs attention.
	HealthOK Health = iota
	// HealthAttention means that a task waits for something or does not run, or that a notice needs attention.
	HealthAttention
	// HealthStalled means that a task has made no progress for much longer than it usually takes.
	HealthStalled
	// HealthFailed means that the connector or a task has failed.
	HealthFailed
)

var healthWords = [...]string{"ok", "attention", "stalled", "failed"}

// String returns the word that users see.
func (h Health) String() string { return healthWords[h] }

// ParseHealth is the inverse of Health.String. Any other word means that a node could not tell, which needs attention.
func ParseHealth(word string) Health {
	if i := slices.Index(healthWords[:], word); i >= 0 {
		return Health(i)
	}
	return HealthAttention
}

// The trace of a running task says what it waits for. Some beginnings have a meaning. They are text and not fields, since
// nodes of all releases pass a trace on, and clients of Kafka Connect show it. Only the methods of TaskStatus decode them.
const (
	// TraceStalled begins the trace of a task that is stalled.
	TraceStalled = "stalled: "
	// TraceNoInput begins the trace of a task that has never had any input, which is no fault.
	TraceNoInput = "nothing was appended to "
	// TraceBehind begins the trace of a task whose records have waited for too long. It contains no values of rows.
	TraceBehind = "the table is behind: "
	// TraceRetried is in the trace of a failed task that its owner keeps trying.
	TraceRetried = "The task is retried until it has access"
)

// MayRun reports whether the task's owner may be running it.
func (t TaskStatus) MayRun() bool {
	if t.State == Failed {
		return strings.Contains(t.Trace, TraceRetried)
	}
	return t.Node != "" && t.State != Paused
}

// TraceQueryFails ends the trace of a gold table whose query cannot be computed.
const TraceQueryFails = "; the task tries again when a source table or gold.query changes"

// KeepsFailing reports whether the task's owner keeps trying it without success. A task that has failed for good is not tried any more, and
// one that is delayed because its nodes have died is not being tried yet. A failing query waits for a change of its input.
func (t TaskStatus) KeepsFailing() bool {
	if strings.Contains(t.Trace, TraceQueryFails) {
		return false
	}
	return t.MayRun() && t.Health() >= HealthStalled && t.Deaths.Count < DeathsBeforeDelay
}

// FailureKind returns a clause about why the task has failed. It quotes nothing from the trace, which may contain values of rows.
func (t TaskStatus) FailureKind() string {
	switch {
	case strings.Contains(t.Trace, TraceRetried):
		return "access was denied"
	case strings.Contains(t.Trace, phrase.StopsAtLetter):
		return "a record was a dead letter, and errors.tolerance is none"
	case strings.Contains(t.Trace, phrase.Recreated):
		return "a topic " + phrase.Recreated
	}
	return "an error that is in the log of " + cmp.Or(t.Node, "the leader")
}

// HasNoInput reports whether the task waits for its first input.
func (t TaskStatus) HasNoInput() bool { return strings.HasPrefix(t.Trace, TraceNoInput) }

// IsBehind reports whether the task has no other fault than that its records have waited for too long.
func (t TaskStatus) IsBehind() bool { return strings.HasPrefix(t.Trace, TraceBehind) }

// Health returns the health of a task.
func (t TaskStatus) Health() Health {
	switch {
	case t.State == Failed:
		return HealthFailed
	case strings.HasPrefix(t.Trace, TraceStalled):
		return HealthStalled
	case t.State != Running, t.Trace != "" && !t.HasNoInput():
		return HealthAttention
	}
	return HealthOK
}

// Health returns the health of a connector, which is the worst of all its parts, and the reason unless it is HealthOK.
// lineage.Graph.Health adds what the connector inherits from its inputs.
func (s ConnectorStatus) Health() (health Health, reason string) {
	worse := func(h Health, why string) {
		if h > health {
			health, reason = h, why
		}
	}
	if s.CutOff {
		worse(HealthStalled, "this node is still starting or has lost contact with its cluster, so it cannot tell whether the tables are "+
			"being updated; if this continues, run `sluice cluster status`")
	}
	if s.Leaderless {
		worse(HealthAttention, "this node has no contact with a leader, so tasks cannot start or move, and notices may be out of date; if "+
			"this continues, run `sluice cluster status`")
	}

	switch {
	case s.State == Failed:
		worse(HealthFailed, cmp.Or(s.Trace, "the connector has failed"))
	case s.State == Paused:
		worse(HealthAttention, "the connector is paused, so its tables are not updated")
	case s.State == Stopped:
		resume := notice.Command("sluice", "connector", "resume", s.Name)
		worse(HealthAttention, "the connector is stopped, so its tables are not updated; `"+resume+"` resumes it")
	case s.Trace != "":
		worse(HealthAttention, s.Trace)
	case len(s.Tasks) == 0:
		worse(HealthAttention, "the connector has no tasks yet")
	}

	for i, t := range s.Tasks {
		if h := t.Health(); h > health {
			worse(h, fmt.Sprintf("task %d: %s", i, cmp.Or(t.Trace, "it is "+strings.ToLower(string(cmp.Or(t.State, Unassigned))))))
		}
	}

	for _, n := range s.Notices {
		if n.NeedsAttention() {
			worse(HealthAttention, n.Text)
		}
	}
	return health, reason
}
