package worker

import (
	"errors"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/tableio"
)

// firstCommitTime is how long a run may take for its first commit, once that is due.
const firstCommitTime = 5 * time.Second

// isDenied reports whether a run has failed because the storage or Kafka refuses access.
func isDenied(err error) bool {
	refused := errors.Is(err, objstore.ErrPermission) || errors.Is(err, kafka.ErrAuthorization)
	return refused && !tableio.Transient(err)
}

// hasRecovered reports whether a run that follows a refusal of access is working. A run that may read but not write also completes steps
// until its first commit, so it must have outlasted that.
func (run *taskRun) hasRecovered() bool {
	// commit.cost.limit may put that commit off for much longer than the interval.
	if run.firstCommit.IsZero() {
		for _, left := range run.watchdog.Progress().Held {
			if left > 0 {
				run.firstCommit = time.Now().Add(left)
			}
		}
	}

	completed, _ := run.watchdog.Steps()
	outlastedInterval := time.Since(run.began) > time.Duration(run.commitInterval.Load())+firstCommitTime
	return completed && outlastedInterval && time.Since(run.firstCommit) > firstCommitTime
}
