package sink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Sweep waits up to sweepPolls times sweepPoll for the table's owner to act on the answer.
const sweepPolls, sweepPoll = 20, 500 * time.Millisecond

// Sweep implements class.Sweeper. The answer is stored with the table, where its owner looks for it.
func (s *connector) Sweep(ctx context.Context, n class.Node, path, snapshot string, confirm bool) (string, error) {
	invalid := func(format string, args ...any) (string, error) {
		return "", class.Invalidf(format, args...)
	}
	b, err := n.Lake(ctx, s.LakeURL)
	if err != nil {
		return "", err
	}

	waiting := func() ([]mergestate.Sweep, error) {
		all, err := admin.Sweeps(ctx, b, path, s.Name)
		return slices.DeleteFunc(all, func(w mergestate.Sweep) bool { return snapshot != "" && w.ID() != snapshot }), err
	}

	sweeps, err := waiting()
	switch {
	case errors.Is(err, delta.ErrNotTable):
		return invalid("the lake of %s has no table %s; specify its path in the lake, such as silver/orders", s.Name, path)
	case err != nil:
		return "", err
	case len(sweeps) == 0:
		return invalid("no such sweep of %s is pending in %s; sluice connector notices %s lists the pending sweeps", s.Name, path, s.Name)
	case len(sweeps) > 1:
		return invalid("%d sweeps are pending in %s; sluice connector notices %s shows the command for each", len(sweeps), path, s.Name)
	}

	sweep, answer := &sweeps[0], mergestate.Reject
	if confirm {
		answer = mergestate.Confirm
	}

	questions := mergestate.NewQuestions(b, path)
	if q, err := questions.Get(ctx, sweep.ID()); err != nil {
		return "", err
	} else if q != nil && q.Answer != "" && q.Answer != answer && s.agreed.Target == cluster.TargetRunning {
		return invalid("this sweep was already answered with %s; to change the answer, stop the connector first", q.Answer)
	}

	if err := questions.Put(ctx, sweep, answer); err != nil {
		return "", fmt.Errorf("store the answer in %s: %w", path, err)
	}

	snapshot = sweep.ID()
	done := false
	for i := 0; i < sweepPolls && !done && s.agreed.Target == cluster.TargetRunning; i++ {
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-time.After(sweepPoll):
		}
		left, err := waiting()
		done = err == nil && len(left) == 0
	}

	switch {
	case !confirm:
		return "The rows that are missing from the snapshot are kept.", nil
	case done:
		return "The rows that are missing from the snapshot are deleted.", nil
	}
	return "The rows that are missing from the snapshot will be deleted when the table's task processes the request.", nil
}
