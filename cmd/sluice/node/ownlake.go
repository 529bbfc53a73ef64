package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/node/lakememory"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/worker/backup"
)

// This file applies what the node remembers about its lake. A wrong lake is not even opened for reading, since an erasure, a source or a
// catalog would draw conclusions from what it does not contain.

// loadMemory reads that memory, and makes n.lakes obey it.
func (n *Node) loadMemory() {
	s := n.o.Settings
	memory, err := lakememory.Load(lakememory.Options{
		Dir:        filepath.Join(s.DataDir, "raft"),
		Address:    config.Hide("lake.url", s.LakeURL),
		AcceptsAny: s.AcceptsAnyLake || !n.keepsRecord(),
		Prepare: func(ctx context.Context, lake objstore.Bucket) error { // What has appeared may be a backup that is still being copied.
			_, err := backup.BeginRestore(ctx, lake)
			return err
		},
	})
	if err != nil {
		n.log.Warn("the node does not remember its lake, and learns it again", "error", err)
	}

	n.memory = memory
	n.lakes.guard = n.guardLake
}

// uncheckedLake returns the node's lake, even if that is not the remembered one.
func (n *Node) uncheckedLake(ctx context.Context) (objstore.Bucket, error) {
	return n.lakes.getUnchecked(ctx, n.o.Settings.LakeURL)
}

// guardLake returns why a lake must not be used, or nil.
func (n *Node) guardLake(ctx context.Context, url string) error {
	if n.memory.Err() == nil || !n.isInOwnLake(url) {
		return nil
	}

	lake, err := n.uncheckedLake(ctx)
	if err != nil {
		return err
	}
	return n.memory.Check(ctx, lake)
}

// openTaskLake opens a lake for the worker, with the node's layers. middleware.Stack.Around has their order. The worker holds a lock
// meanwhile, so unlike guardLake, this must not wait for a request.
func (n *Node) openTaskLake(ctx context.Context, url string) (objstore.Bucket, error) {
	layers := middleware.Stack{
		Journal:    n.lakes.journal.Watch,
		WriteCheck: func(b objstore.Bucket) objstore.Bucket { return n.writes.Watch(b, url) },
	}
	if n.o.Crash != nil {
		layers.InFlight = n.inFlight
	}

	if recorder := n.recorder.Load(); recorder != nil && n.isInOwnLake(url) {
		if err := recorder.CheckTasks(); err != nil {
			return nil, err
		}
		layers.Mount = func(b objstore.Bucket) objstore.Bucket {
			return middleware.Wrap(b, middleware.PutIfAbsent, n.requireMount)
		}
	}

	lake, err := n.o.OpenLake(ctx, url)
	if err != nil {
		return nil, err
	}
	return layers.Around(lake), nil
}

// requireMount keeps running tasks from creating their tables again if the lake is unmounted. They would be faster than the next probe.
func (n *Node) requireMount(ctx context.Context, r middleware.Request, next func() error) error {
	n.memory.NoteErasures() // An erasure can begin and end between two probes, but not without a commit.

	if _, version, isCommit := r.Commit(); isCommit && version == "00000000000000000000" {
		lake, err := n.uncheckedLake(ctx)
		if err != nil {
			return err
		}
		_ = n.memory.Examine(ctx, lake) // Err has the outcome
	}

	if err := n.memory.Err(); errors.Is(err, lakememory.ErrMissing) {
		return err
	}
	return next()
}

// isInOwnLake reports whether a URL names the node's lake, or a directory that would be unmounted together with it.
func (n *Node) isInOwnLake(url string) bool {
	if url == n.o.Settings.LakeURL {
		return true
	}

	own := lineage.LakeRoot(n.o.Settings.LakeURL)
	other := lineage.LakeRoot(url)
	return other == own || (!n.memory.HasMoved() && strings.HasPrefix(other, own+"/"))
}

// needsOwnLake reports whether a connector has its tables in the node's lake.
func (n *Node) needsOwnLake(c cluster.Connector) bool {
	url := config.OwnLake(c.Config)
	return !config.IsSource(c.Config, n.connectors.Defaults) && (url == "" || n.isInOwnLake(url))
}

// hasCommitted reports whether this node has recently committed to a table in a lake.
func (n *Node) hasCommitted(lake objstore.Bucket) bool {
	root := strings.TrimSuffix(lake.URL(), "/") + "/"
	return slices.ContainsFunc(n.writes.Writes(), func(w cluster.TableWrites) bool {
		return w.Problem == "" && strings.HasPrefix(w.Table, root)
	})
}

// contactLake is the first probe of the lake. A wrong lake counts as reached, so that the node stays ready and runs its other tasks.
func (n *Node) contactLake(ctx context.Context) error {
	err := n.checkLake(ctx, n.o.Settings.LakeURL)
	if n.memory.IsMissing() {
		return nil
	}
	return err
}

// acceptLake implements `sluice cluster accept-lake`.
func (n *Node) acceptLake(ctx context.Context) (message string, err error) {
	const unchanged = "The cluster's lake is not missing, so nothing has changed."
	recorder := n.recorder.Load()
	if recorder == nil {
		return unchanged, nil
	}
	if err := n.coord.Sync(ctx); err != nil {
		return "", err
	}

	recorder.AwaitStart(ctx)
	lake, err := n.uncheckedLake(ctx)
	if err != nil {
		return "", err
	}
	if err := n.memory.Examine(ctx, lake); !errors.Is(err, lakememory.ErrMissing) {
		return unchanged, err
	}

	if err := recorder.CheckAcceptable(ctx); err != nil {
		return "", err
	}
	if problem := n.lakes.probeUnchecked(ctx, n.o.Settings.LakeURL); problem != "" {
		return "", cluster.Errorf(cluster.ErrConflict, "%s", problem)
	}

	former := n.memory.Facts().Address
	if err := recorder.Accept(ctx); err != nil {
		return "", err
	}

	message = fmt.Sprintf("The cluster now uses %s, and fills missing tables from what Kafka still has. The erasures of its former lake (%s) "+
		"are forgotten, so erased rows can return. Repeat those erasures.", config.Hide("lake.url", n.o.Settings.LakeURL), former)
	n.log.Warn(message)
	return message, nil
}

// hasNewLake implements config.Defaults.NewLake.
func (n *Node) hasNewLake() bool { return n.o.NewLake || n.memory.Defaults().IsNew() }

// newLakeVersionsMax implements config.Defaults.NewLakeVersionsMax.
func (n *Node) newLakeVersionsMax() int64 {
	if _, isDirectory := localPath(n.o.Settings.LakeURL); !isDirectory { // The lake may have been moved from one.
		return 0
	}
	return n.memory.Defaults().VersionsMax
}

// checkConnector implements config.Plugin.Look. In a node's first moments, it waits for the defaults of the lake.
func (n *Node) checkConnector(ctx context.Context, props map[string]string) []config.Problem {
	if recorder := n.recorder.Load(); recorder != nil && n.memory.Facts().Defaults == nil {
		recorder.AwaitStart(ctx)
	}
	return slices.Concat(n.connectors.Check(ctx, props), n.checkAddedSlot(ctx, props), n.shownElsewhereNotes(ctx, props))
}
