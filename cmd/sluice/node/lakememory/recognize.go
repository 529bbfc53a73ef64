package lakememory

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/cmd/sluice/node/lakedefaults"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// ErrMissing is in the error for a lake that is not the remembered one.
var ErrMissing = errors.New("the cluster's lake is missing")

var errUnchecked = errors.New("the node has not yet checked that this is the lake of its cluster")

// Err returns why the node must not use its lake, or nil. It sends no request.
func (m *Memory) Err() error {
	if !m.isBinding() {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.doubt
}

// IsMissing reports whether the node's lake is known not to be the remembered one.
func (m *Memory) IsMissing() bool { return errors.Is(m.Err(), ErrMissing) }

func (m *Memory) isBinding() bool { return m.Remembers() && !m.o.AcceptsAny }

// Check is like Err, but first examines a lake about which nothing has been decided.
func (m *Memory) Check(ctx context.Context, lake objstore.Bucket) error {
	if m.Err() == nil || m.IsMissing() {
		return m.Err()
	}
	return m.Examine(ctx, lake)
}

// Saw notes that a lake which was not in doubt still had the cluster's heartbeat at some time.
func (m *Memory) Saw(at time.Time) {
	isBinding := m.isBinding()
	m.mu.Lock()
	defer m.mu.Unlock()

	if at.After(m.seenAt) && (m.doubt == nil || !isBinding) {
		m.doubt = nil
		m.seenAt = at
	}
}

// Examine reads the lake, and returns nil if it is the remembered one. A failed read changes no earlier decision.
func (m *Memory) Examine(ctx context.Context, lake objstore.Bucket) error {
	if !m.isBinding() {
		return nil
	}

	began := time.Now()
	err := m.recognize(ctx, lake)
	isEmptied := errors.Is(err, ErrMissing) && m.mayStartOver()
	m.isEmptied.Store(isEmptied)
	if isEmptied {
		err = nil
	}

	if err == nil && m.IsMissing() && m.o.Prepare != nil {
		err = m.o.Prepare(ctx, lake)
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	isUndecided := m.doubt != nil && !errors.Is(m.doubt, ErrMissing)
	switch {
	case began.Before(m.seenAt): // A later read has already found the lake.
	case err == nil:
		m.doubt = nil
		m.seenAt = began
	case errors.Is(err, ErrMissing), isUndecided && !errors.Is(err, context.Canceled):
		m.doubt = err
	}

	return err
}

func (m *Memory) recognize(ctx context.Context, lake objstore.Bucket) error {
	m.mu.Lock()
	facts := m.facts
	seenAt := m.seenAt
	m.mu.Unlock()

	found, err := hasRecord(ctx, lake, facts.Clusters)
	switch {
	case found:
	case err == nil && !seenAt.IsZero():
		// Somebody may have deleted only the record. Newer commits prove nothing, since tasks go on for a moment after an unmount.
		found, err = hasCommitUntil(ctx, lake, seenAt)
	case err != nil && seenAt.IsZero() && !m.HasMoved() && !m.IsMissing():
		// An unreadable record must not stop a cluster that finds tables where it has left them.
		hasTables, listErr := lakedefaults.MayHaveTables(ctx, lake)
		found = hasTables && listErr == nil
	}

	switch {
	case found:
		return nil
	case err != nil && m.HasMoved():
		return fmt.Errorf("%w (the cluster last saw its lake at %s)", err, facts.Address)
	case err != nil:
		return err
	}

	fix := "Mount or restore the lake"
	if m.HasMoved() {
		fix = "Correct lake.url and restart the node"
	}
	return fmt.Errorf("%w: its tables were in %s, but lake.url %s has no record of this cluster, so nothing is written there. %s. To start "+
		"over instead, which forgets all erasures, run `sluice cluster accept-lake` (deploy/runbooks/different-lake.md)",
		ErrMissing, facts.Address, m.o.Address, fix)
}

// hasRecord reports whether a lake contains the record of one of some clusters. A damaged record counts.
func hasRecord(ctx context.Context, lake objstore.Bucket, clusters []string) (bool, error) {
	for _, id := range clusters {
		_, err := lake.Get(ctx, lakeformat.Clusters+id+".json")
		if !errors.Is(err, objstore.ErrNotFound) {
			return err == nil, err
		}
	}
	return false, nil
}

// hasCommitUntil reports whether any table has a log entry that is no newer than a time.
func hasCommitUntil(ctx context.Context, lake objstore.Bucket, until time.Time) (bool, error) {
	// In most lakes, the first page of a listing has the answer.
	for info, err := range lake.List(ctx, "", "") {
		if errors.Is(err, objstore.ErrPermission) && !objstore.Remote(lake) { // The listing ends at a directory such as lost+found.
			tables, err := delta.FindOutermost(ctx, lake)
			return len(tables) > 0, err
		}
		if err != nil {
			return false, err
		}

		if strings.Contains(info.Key, "/_delta_log/") && !info.ModTime.After(until) {
			return true, nil
		}
	}

	return false, nil
}
