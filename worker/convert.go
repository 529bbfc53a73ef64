package worker

import (
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/source"
)

// IsSourceTask reports whether a task is that of a source connector.
func IsSourceTask(id cluster.TaskID) bool { return id.Topic == source.ProgressTopic(id.Connector) }

// Withhold keeps some tasks from starting, although the node owns them. It must be called before Run.
func (r *Runtime) Withhold(held func(cluster.TaskID) bool) {
	r.opts.Ownership = withholding{r.opts.Ownership, held}
}

// withheldPoll is how often the Runtime asks again while a task is withheld, since nothing signals its release.
const withheldPoll = 100 * time.Millisecond

type withholding struct {
	Ownership
	held func(cluster.TaskID) bool
}

// Owned implements Ownership.
func (w withholding) Owned() ([]cluster.Connector, []cluster.Assignment, <-chan struct{}) {
	connectors, mine, changed := w.Ownership.Owned()
	free := slices.DeleteFunc(slices.Clone(mine), func(a cluster.Assignment) bool { return w.held(a.Task.ID) })
	if len(free) == len(mine) {
		return connectors, free, changed
	}
	again := make(chan struct{})
	time.AfterFunc(withheldPoll, func() { close(again) })
	return connectors, free, again
}
