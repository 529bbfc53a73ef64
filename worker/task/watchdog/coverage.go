package watchdog

import (
	"maps"
	"time"
)

// Coverage is a run's evidence of how complete its output is. The observers derive the time of each table from it.
type Coverage struct {
	// Bronze has versions of bronze tables by their Delta IDs. A run that reads partitions has committed all of Progress.Reached by that
	// version, and a run that merges shows all of it to the readers of its tables. A run replaces the map, and never changes it.
	Bronze map[string]int64 `json:"bronze"`
	// Current is when the output last had everything that its input had. For a source that is the database, and otherwise tables.
	Current Age `json:"current,omitempty"`
	// Omitted has the topics of a source for which Current does not hold.
	Omitted []string `json:"omitted,omitempty"`
	// Excused reports that Current may stand still: a source copies tables, is in a long transaction or has finished, or a new gold table
	// waits for its inputs to exist.
	Excused bool `json:"excused,omitempty"`
	// ReplicaStopped reports that a source reads a replica which gets no transactions from its primary.
	ReplicaStopped bool `json:"replica_stopped,omitempty"`
	// SetBack reports that a table may lack rows which it has had, as during an undo.
	SetBack bool `json:"set_back,omitempty"`
	// Resumed reports that the run has found offsets of an earlier one.
	Resumed bool `json:"resumed,omitempty"`
	// Intervals has the times between the commits that the run sets, by the name of a sink, or by "" for all its output.
	Intervals map[string]time.Duration `json:"turns,omitempty"`
	// Began is when the run began.
	Began Age `json:"began,omitempty"`
}

// Age is a time as nodes exchange it, since their clocks may differ: the number of milliseconds that have passed since. 0 means no time.
type Age int64

// AgeOf returns the age of a time, rounded up.
func AgeOf(t time.Time) Age {
	if t.IsZero() {
		return 0
	}
	return Age(max(time.Since(t).Milliseconds(), 0) + 1)
}

// Before returns the time that had this age at another one, or the zero time.
func (a Age) Before(t time.Time) time.Time {
	if a == 0 {
		return time.Time{}
	}
	return t.Add(-time.Duration(a) * time.Millisecond)
}

// Cover changes the Coverage of the run. w may be nil.
func (w *Watch) Cover(change func(*Coverage)) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.coverage)
}

// CurrentAt sets Coverage.Current and Coverage.Omitted. w may be nil.
func (w *Watch) CurrentAt(at time.Time, omitted ...string) {
	w.Cover(func(c *Coverage) {
		w.current = at
		c.Omitted = omitted
	})
}

// Promise sets an entry of Coverage.Intervals. w may be nil.
func (w *Watch) Promise(sink string, interval time.Duration) {
	w.Cover(func(c *Coverage) {
		intervals := map[string]time.Duration{}
		maps.Copy(intervals, c.Intervals)
		intervals[sink] = interval
		c.Intervals = intervals
	})
}
