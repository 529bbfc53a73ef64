package deadletter

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

// appPrefix, followed by the name of a connector, is the txn that has the number of its state's object.
const appPrefix = lakeformat.TxnLetterState

func stateKey(number int64) string {
	return Path + "/" + lakeformat.Letters + strconv.FormatInt(number, 10) + ".json"
}

// maxAttempts limits how often an Index starts over because others have changed the table.
const maxAttempts = 20

// Indexes has an Index for each lake. The zero value is ready for use.
type Indexes struct{ m sync.Map }

// Of returns the Index of a lake.
func (bs *Indexes) Of(lake objstore.Bucket) *Index {
	b, ok := bs.m.Load(lake)
	if !ok {
		b, _ = bs.m.LoadOrStore(lake, &Index{lake: lake, turn: make(chan struct{}, 1)})
	}
	return b.(*Index)
}

// Index follows the dead letters of a lake. It reads each file once. It is safe for concurrent use.
type Index struct {
	lake objstore.Bucket
	view atomic.Pointer[map[string]*Letters] // by connector

	turn      chan struct{} // guards what follows
	opener    tableio.Opener
	table     *delta.Table // nil: there is none
	at        *delta.Snapshot
	files     map[string]*summary
	refreshed time.Time // when the last successful look began
}

// Known returns the letters of a connector as they were last read. It sends no requests.
func (b *Index) Known(connector string) *Letters {
	if v := b.view.Load(); v != nil && (*v)[connector] != nil {
		return (*v)[connector]
	}
	return none
}

// Empty reports whether the lake had no dead letters when it was last read.
func (b *Index) Empty() bool { return b.view.Load() == nil }

// Read returns the letters of a connector as they were at some time after since. With an error it returns those that are known.
func (b *Index) Read(ctx context.Context, connector string, since time.Time) (*Letters, error) {
	err := b.locked(ctx, func() error {
		if b.refreshed.After(since) {
			return nil
		}
		return b.refresh(ctx)
	})
	return b.Known(connector), err
}

func (b *Index) locked(ctx context.Context, f func() error) error {
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// errOutdated means that a newer version of the table must be read.
var errOutdated = errors.New("the table keeps changing")

// refresh reads the newest version of the table.
func (b *Index) refresh(ctx context.Context) error {
	began, err := time.Now(), errOutdated
	for i := 0; i < maxAttempts && errors.Is(err, errOutdated); i++ {
		err = b.load(ctx)
	}
	if err != nil {
		return fmt.Errorf("read the dead letters: %w", err)
	}
	b.refreshed = began
	return nil
}

// snapshot returns the newest version of the table, or nil if there is no table.
func (b *Index) snapshot(ctx context.Context) (*delta.Snapshot, error) {
	if b.table != nil {
		if s, err := b.table.Confirm(ctx); !errors.Is(err, delta.ErrReplaced) {
			return s, err
		}
		b.table, b.at = nil, nil
	}

	t, err := b.opener.Open(ctx, b.lake, Path)
	if errors.Is(err, delta.ErrNotTable) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	b.table, b.files = t, map[string]*summary{}
	return t.Cached(), nil
}

func (b *Index) load(ctx context.Context) error {
	s, err := b.snapshot(ctx)
	switch {
	case err != nil:
		return err
	case s == nil:
		b.view.Store(nil)
		return nil
	case b.at != nil && b.at.Version == s.Version:
		return nil
	}

	all, live := newSummary(), map[string]bool{}
	for _, f := range slices.SortedFunc(s.Files(), func(a, b *delta.Add) int { return strings.Compare(a.Path, b.Path) }) {
		name := f.Path
		if f.DeletionVector != nil {
			name += " " + strconv.FormatInt(f.DeletionVector.Cardinality, 10)
		}

		if b.files[name] == nil { // it is kept if a later file fails, so that the next look gets further
			b.files[name], err = summarize(ctx, s, f)
			if err != nil {
				return err
			}
		}

		live[name] = true
		all.add(b.files[name])
	}

	maps.DeleteFunc(b.files, func(name string, _ *summary) bool { return !live[name] })
	byConnector := map[string]map[cause]*group{}
	for c, g := range all.groups {
		if byConnector[c.connector] == nil {
			byConnector[c.connector] = map[cause]*group{}
		}
		byConnector[c.connector][c] = g
	}

	for txn := range s.Txns() { // a connector may have only inherited letters
		if name, ok := strings.CutPrefix(txn.AppID, appPrefix); ok && byConnector[name] == nil {
			byConnector[name] = map[cause]*group{}
		}
	}

	view := map[string]*Letters{}
	for name := range byConnector {
		state, number, err := b.state(ctx, s, name)
		if err != nil {
			return err
		}
		view[name] = newLetters(groupsOf(byConnector, name, state), state, number)
	}

	b.at = s
	b.view.Store(&view)
	return nil
}

// state returns the state of a connector in a version of the table, and the number of its object or -1.
func (b *Index) state(ctx context.Context, s *delta.Snapshot, connector string) (*State, int64, error) {
	number, ok := s.Txn(appPrefix + connector)
	if !ok {
		return none.State, -1, nil
	}
	if known := b.Known(connector); known.number == number {
		return known.State, number, nil
	}

	text, err := b.lake.Get(ctx, stateKey(number))
	if errors.Is(err, objstore.ErrNotFound) {
		now, err := b.table.Snapshot(ctx)
		if err == nil && now.Version != s.Version {
			err = errOutdated
		}
		return none.State, number, err // without an error, somebody has deleted it: all letters are open
	}

	if err != nil {
		return nil, 0, err
	}
	state, err := decodeState(text)
	if err != nil {
		return nil, 0, fmt.Errorf("%s: %w", stateKey(number), err)
	}
	return state, number, nil
}

// Update changes the state of a connector's letters, and returns them afterwards. change gets the current letters and a copy of their
// state. It is called again if somebody else was faster, and not at all if the connector has no letters.
func (b *Index) Update(ctx context.Context, connector string, change func(*Letters, *State) error) (*Letters, error) {
	err := b.change(ctx, connector, func(l *Letters, state *State) error {
		if l == none {
			return nil
		}
		return change(l, state)
	})
	return b.Known(connector), err
}

// change is Update, but also for a connector without letters.
func (b *Index) change(ctx context.Context, connector string, change func(*Letters, *State) error) error {
	return b.locked(ctx, func() error {
		for range maxAttempts {
			if err := b.refresh(ctx); err != nil {
				return err
			}
			if err := b.update(ctx, connector, change); !errors.Is(err, errOutdated) {
				return err
			}
		}
		return fmt.Errorf("change the state of dead letters: %w", errOutdated)
	})
}

func (b *Index) update(ctx context.Context, connector string, change func(*Letters, *State) error) error {
	l := b.Known(connector)
	next := l.State.clone()
	if err := change(l, next); err != nil {
		return err
	}

	before, err := json.Marshal(l.State.clone())
	if err != nil {
		return err
	}
	text, err := json.Marshal(next)
	if err != nil || bytes.Equal(before, text) {
		return err
	}

	// Numbers grow, as a txn must. They are random, so that writers and connectors do not compete for one.
	number := max(l.number+1, time.Now().UnixMilli()<<16) + rand.Int64N(1<<16)
	if err := b.lake.PutIfAbsent(ctx, stateKey(number), text); errors.Is(err, objstore.ErrExists) {
		return errOutdated
	} else if err != nil {
		return fmt.Errorf("store the state of dead letters: %w", err)
	}

	c := b.table.NewCommit(b.at)
	c.Progress(appPrefix+connector, l.number, number)
	c.Info(delta.CommitInfo{Operation: "UPDATE LETTERS", OperationParameters: map[string]string{"connector": connector}})
	out := c.Do(ctx)
	if err := b.refresh(ctx); err != nil {
		return err
	}

	// What cannot be deleted only takes space.
	switch {
	case out.Kind == delta.Committed || b.Known(connector).number == number:
		if l.number >= 0 {
			_ = b.lake.Delete(ctx, stateKey(l.number))
		}
		return nil
	case out.Kind == delta.Conflict:
		_ = b.lake.Delete(ctx, stateKey(number))
		return errOutdated
	}

	return fmt.Errorf("store the state of dead letters: %w", out.Err)
}
