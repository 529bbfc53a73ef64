package erase

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/tableio"
)

// fenceFormerOwners ends the runs that the cluster has lost sight of. A node that is cut off does not learn of a restart, and one that is
// suspended may commit at any later time, so neither a new epoch nor a time limit proves that its run has ended. The wait keeps such a
// node from uploading more files, and the fence keeps it from committing.
func (j *job) fenceFormerOwners(ctx context.Context, tables ...*delta.Table) error {
	if j.FormerOwners == nil {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, maxRestart)
	defer cancel()

	fence, err := j.FormerOwners(waiting)
	if err != nil && ctx.Err() == nil {
		return blocked{"the cluster has not saved its members in the lake, so a node that is cut off may still be running tasks",
			notice.Command("sluice", "status")}
	}
	if err != nil || fence.Index == 0 {
		return err
	}
	if j.letters != nil {
		tables = append(slices.Clone(tables), j.letters)
	}

	for _, t := range tables {
		if err := raiseFence(ctx, t, fence, j.id); err != nil {
			return fmt.Errorf("fence the former owners of %s: %w", t.URL(), err)
		}
	}

	return nil
}

// raiseFence stores a fence in a table, unless that already has one that is as new.
func raiseFence(ctx context.Context, t *delta.Table, fence cluster.Fence, id string) error {
	_, err := tableio.Update(ctx, t, func(s *delta.Snapshot, c *delta.Commit) (bool, error) {
		stored := cluster.ParseFence(s.Metadata.Configuration[cluster.FenceProperty])
		if stored.Cluster == fence.Cluster && stored.Index >= fence.Index {
			return false, nil
		}

		m := s.Metadata.Clone()
		if m.Configuration == nil {
			m.Configuration = map[string]string{}
		}
		m.Configuration[cluster.FenceProperty] = fence.String()

		c.SetMetadata(m)
		c.Rearrange() // so that appends and merges do not conflict with it
		c.Info(delta.CommitInfo{Operation: "SET TBLPROPERTIES", OperationParameters: map[string]string{"erasure": id}})
		return true, nil
	})
	return err
}
