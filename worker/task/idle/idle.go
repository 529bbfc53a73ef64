// Package idle paces the polls of a node's tasks, so that idle tables cost about the same however many there are.
//
// The polls of a task form a Group. They run at their own intervals while the Group is awake, which it is for some seconds after each
// event that concerns it. Idle Groups take turns instead, at a fixed rate for the whole node. So a poll that no event announces is
// delayed, but never left out.
package idle

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// After is the time without events after which a Group is idle.
	After = 12 * time.Second
	// turnSpacing is the average time between the turns of two Groups.
	turnSpacing = 30 * time.Millisecond
	// maxCycle limits the time between two turns of one Group.
	maxCycle = 5 * time.Minute
)

// Scheduler holds the Groups of a node. The zero value is ready to use, and it is safe for concurrent use.
type Scheduler struct {
	open    atomic.Int64
	created atomic.Int64

	mu     sync.RWMutex
	byName map[string][]*Group
}

// Cycle returns the time between two turns of a Group. No poll is delayed by more.
func (s *Scheduler) Cycle() time.Duration {
	return min(time.Duration(s.open.Load())*turnSpacing, maxCycle)
}

// Wake wakes the Groups that were created with a name.
func (s *Scheduler) Wake(name string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, g := range s.byName[name] {
		g.Wake()
	}
}

// WakeAll wakes all Groups that have names.
func (s *Scheduler) WakeAll() {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, groups := range s.byName {
		for _, g := range groups {
			g.Wake()
		}
	}
}

func (s *Scheduler) add(g *Group) {
	s.open.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byName == nil {
		s.byName = map[string][]*Group{}
	}
	for _, name := range g.names {
		s.byName[name] = append(s.byName[name], g)
	}
}

func (s *Scheduler) remove(g *Group) {
	s.open.Add(-1)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range g.names {
		s.byName[name] = slices.DeleteFunc(s.byName[name], func(other *Group) bool { return other == g })
		if len(s.byName[name]) == 0 {
			delete(s.byName, name)
		}
	}
}
