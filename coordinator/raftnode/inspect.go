package raftnode

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// Extent describes how far the Raft log of a stopped node extends.
type Extent struct {
	// LastIndex and LastTerm are those of the last entry, or of the snapshot that replaced it.
	LastIndex, LastTerm uint64
	// Servers is the latest configuration.
	Servers []Server
}

// Inspect reads how far the files in dir go. The node must not be running.
func Inspect(dir string, log *slog.Logger) (Extent, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if _, err := os.Stat(filepath.Join(dir, dbFile)); err != nil {
		return Extent{}, fmt.Errorf("%s has no Raft state of a cluster: %w", dir, err)
	}

	st, err := openStores(dir, Options{Logger: log})
	if err != nil {
		return Extent{}, err
	}
	x, err := inspect(dir, st)
	return x, errors.Join(err, st.close())
}

func inspect(dir string, st *stores) (x Extent, err error) {
	has, err := raft.HasExistingState(st.log, st.stable, st.snaps)
	if err != nil || !has {
		return x, errors.Join(fmt.Errorf("%s has no Raft state of a cluster", dir), err)
	}
	snaps, err := st.snaps.List()
	if err != nil {
		return x, fmt.Errorf("list snapshots: %w", err)
	}

	if len(snaps) > 0 {
		x.LastIndex, x.LastTerm = snaps[0].Index, snaps[0].Term
		x.Servers = serversOf(snaps[0].Configuration)
	}

	last, err := st.log.LastIndex()
	if err != nil {
		return x, fmt.Errorf("read last index: %w", err)
	}

	covered := x.LastIndex
	for index := last; index > covered; index-- {
		var l raft.Log
		if err := st.log.GetLog(index, &l); err != nil {
			return x, fmt.Errorf("read entry %d: %w", index, err)
		}

		if index == last {
			x.LastIndex, x.LastTerm = l.Index, l.Term
		}
		if l.Type == raft.LogConfiguration {
			x.Servers = serversOf(raft.DecodeConfiguration(l.Data))
			break
		}
	}

	return x, nil
}
