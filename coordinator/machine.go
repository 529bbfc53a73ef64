package coordinator

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"sluice.io/sluice/coordinator/state"
)

// signal wakes all waiting goroutines. The zero value is ready for use.
type signal struct {
	mu sync.Mutex
	ch chan struct{}
}

// wait returns a channel that the next broadcast closes.
func (s *signal) wait() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

func (s *signal) broadcast() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}

// machine guards the replicated state: Raft writes, everybody reads.
type machine struct {
	mu sync.RWMutex
	st *state.State
	// derived has the results of cachedView by their viewKey. It is cleared whenever st changes.
	derived sync.Map

	// index is that of st. Heartbeats read it here, so that they do not wait behind a long view and the entry that follows it.
	index atomic.Uint64

	applied signal // after every entry
	changed signal // sent after changes of ownership or of configurations
	// changes counts them, so that pollers know whether to look.
	changes atomic.Uint64
	observe func(state.Event)

	self             string        // this node's id
	membersChangedAt atomic.Uint64 // see Coordinator.MembersChangedAt
}

func newMachine(self string, observe func(state.Event)) *machine {
	return &machine{st: state.New(), observe: observe, self: self}
}

// Apply implements raftnode.Machine.
func (m *machine) Apply(index uint64, data []byte) (any, error) {
	m.mu.Lock()
	res, events, err := m.st.ApplyBytes(index, data)
	m.derived.Clear()
	m.index.Store(m.st.Index())
	m.mu.Unlock()
	if err != nil {
		return nil, err
	}

	wake := false
	for _, e := range events {
		wake = wake || e.Kind != state.StatusChanged
		isOtherNode := e.Node != "" && e.Node != m.self // The event that founds the cluster names no node.
		if e.Kind == state.MemberChanged && isOtherNode {
			m.membersChangedAt.Store(index)
		}
		if m.observe != nil {
			m.observe(e)
		}
	}

	m.applied.broadcast()
	if wake {
		m.changes.Add(1)
		m.changed.broadcast()
	}
	return res, nil
}

// Snapshot implements raftnode.Machine. The state is written to memory at once: some megabytes at 10 000 tasks.
func (m *machine) Snapshot() (func(io.Writer) error, error) {
	data, err := m.save()
	if err != nil {
		return nil, err
	}

	return func(w io.Writer) error {
		if _, err := w.Write(data); err != nil {
			return fmt.Errorf("write snapshot: %w", err)
		}
		return nil
	}, nil
}

func (m *machine) save() ([]byte, error) {
	var buf bytes.Buffer
	m.mu.RLock()
	defer m.mu.RUnlock()
	if err := m.st.Save(&buf); err != nil {
		return nil, err
	}
	return buf.Bytes(), nil
}

// Restore implements raftnode.Machine.
func (m *machine) Restore(r io.Reader) error {
	st, err := state.Load(r)
	if err != nil {
		return err
	}
	if len(st.Members()) > 1 { // a snapshot does not say when they changed
		m.membersChangedAt.Store(st.Index())
	}

	m.mu.Lock()
	m.st = st
	m.index.Store(st.Index())
	m.derived.Clear()
	m.mu.Unlock()
	m.changes.Add(1)
	m.applied.broadcast()
	m.changed.broadcast()
	return nil
}

// view calls f with the state, which f must not keep.
func view[T any](m *machine, f func(*state.State) T) T {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return f(m.st)
}

// waitIndex waits until this node has applied the entry at index.
func (m *machine) waitIndex(ctx context.Context, index uint64) error {
	for {
		ch := m.applied.wait()
		if m.index.Load() >= index {
			return nil
		}
		select {
		case <-ch:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// viewKey identifies a result of cachedView.
type viewKey struct{ what, connector string }

// cachedView is view for results that are polled, and that take time for each task or topic. The caller must not change the result.
func cachedView[T any](m *machine, key viewKey, f func(*state.State) T) T {
	m.mu.RLock()
	defer m.mu.RUnlock()

	if result, ok := m.derived.Load(key); ok {
		return result.(T)
	}
	result := f(m.st)
	if _, exists := m.st.Connector(key.connector); exists || key.connector == "" { // Names from requests must not fill the cache.
		m.derived.Store(key, result)
	}
	return result
}
