package simulation

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"sluice.io/sluice/internal/lake/objstore/faultstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/testhook"
)

const (
	// shutdownTimeout is shorter than the default, because a killed process uses all of it to end.
	shutdownTimeout = 10 * time.Second
	// slowWrite is how long a slow disk takes for a write.
	slowWrite = 350 * time.Millisecond
)

// fault is something that a machine can suffer from for a while.
type fault int

const (
	// partitioned is a machine with a link to another node that does not work.
	partitioned fault = iota
	lakeLost
	// recordLost is lakeLost for the cluster's record only. A node that cannot read it stops its tasks together with its lease.
	recordLost
	// lakeHangs makes requests wait until the fault ends, even if they are canceled. They then take effect.
	lakeHangs
	// These concern only writes to the lake. uploadsHang spares small objects, and goldDenied all tables but the gold table.
	writesDenied
	writesFail
	uploadsHang
	goldDenied
	silverDenied // only for deniedTables

	brokerLost
	diskSlow
	diskFull
	diskHangs
)

// machine is the place of a node. It keeps its name, its address and its data directory when the process ends.
type machine struct {
	name, address string

	// These belong to the goroutine that takes the steps.
	process *process // nil while none runs
	dir     string
	// enabled means that the service manager starts a process if there is none, but not before startAt.
	enabled bool
	startAt time.Time
	// downTime is how long the service manager waits after the present process has ended.
	downTime time.Duration
	// stopping is when the process got SIGTERM, or zero.
	stopping time.Time

	mu    sync.Mutex
	until map[fault]time.Time
	// atNextWrite, unless it is nil, is called once, when the node writes to a table.
	atNextWrite func()
}

func (m *machine) String() string { return m.name }

func (m *machine) suffer(f fault, until time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.until[f] = later(m.until[f], until)
}

// remaining returns how long a fault will last. The result is not positive if the machine does not have it.
func (m *machine) remaining(f fault) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Until(m.until[f])
}

// outlast waits until a fault has ended.
func (m *machine) outlast(ctx context.Context, f fault) error {
	for m.remaining(f) > 0 {
		if err := sleep(ctx, min(m.remaining(f), tick)); err != nil {
			return err
		}
	}
	return nil
}

// repair ends all faults of the machine.
func (m *machine) repair() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for f, until := range m.until {
		if time.Now().Before(until) {
			m.until[f] = time.Now()
		}
	}
}

// faultsEnd returns when the last of its faults ends, or has ended.
func (m *machine) faultsEnd() (end time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, until := range m.until {
		end = later(end, until)
	}
	return end
}

func (m *machine) running() bool {
	return m.process != nil && m.stopping.IsZero() && !m.process.dead.Load()
}

// sound reports whether the node runs and has no fault.
func (m *machine) sound() bool { return m.running() && !time.Now().Before(m.faultsEnd()) }

// swapAtNextWrite sets atNextWrite, and returns its former value.
func (m *machine) swapAtNextWrite(f func()) (former func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	former, m.atNextWrite = m.atNextWrite, f
	return former
}

// reachLake precedes each request of the node to the lake.
func (m *machine) reachLake(key string, writes bool) error {
	if writes && !strings.HasPrefix(key, lakeformat.Own) {
		if f := m.swapAtNextWrite(nil); f != nil {
			f()
		}
	}

	_ = m.outlast(context.Background(), lakeHangs) // that context never ends
	if m.remaining(lakeLost) > 0 || (m.remaining(recordLost) > 0 && strings.HasPrefix(key, lakeformat.Clusters)) {
		return fmt.Errorf("%s: %w", key, faultstore.ErrUnavailable)
	}
	return nil
}

// reachDisk precedes each write of Raft to the data directory.
func (m *machine) reachDisk(ctx context.Context, path string) error {
	switch {
	case m.remaining(diskFull) > 0:
		return &fs.PathError{Op: "write", Path: path, Err: syscall.ENOSPC}
	case m.remaining(diskHangs) > 0:
		return m.outlast(ctx, diskHangs)
	case m.remaining(diskSlow) > 0:
		return sleep(ctx, slowWrite)
	}
	return nil
}

// start starts the node of a machine.
func (c *simCluster) start(m *machine) {
	p := &process{dir: m.dir, machine: m, endpoint: &endpoint{network: c.links, machine: m.name, latency: c.latency}}
	ctx := testhook.With[testhook.Listen](c.surroundings(p), func(network, address string) (net.Listener, error) {
		if address == restAddress {
			return p.network.Listen(network, address)
		}
		return p.endpoint.listen(network, address)
	})

	ctx = testhook.With[testhook.Dial](ctx, func(ctx context.Context, _, address string) (net.Conn, error) {
		return p.endpoint.dial(ctx, c.names[address], address)
	})
	ctx = testhook.With[testhook.Disk](ctx, m.reachDisk)
	if c.tinyLimits {
		ctx = testhook.With[testhook.MovesAtOnce](ctx, 1)
		ctx = testhook.With[testhook.LogEntries](ctx, 4)
	}

	seeds := make([]string, c.founders)
	for i := range seeds {
		seeds[i] = c.machines[i].address
	}

	if !slices.Contains(seeds, m.address) { // the founders may all have left
		for _, other := range c.machines[c.founders:] {
			seeds = append(seeds, other.address)
		}
	}

	m.process = p
	m.enabled = true
	m.stopping = time.Time{}
	m.downTime = 0
	c.launch(ctx, p, c.runNode, map[string]string{
		"node.id":                 m.name,
		"peer.listen":             m.address,
		"cluster.join":            strings.Join(seeds, ","),
		"kafka.bootstrap.servers": strings.Join(c.broker.ListenAddrs(), ","),
		"connectors.dir":          c.connectorsDir,
		"shutdown.timeout":        shutdownTimeout.String(),
	})

	if !c.unchecked {
		c.running.Go(func() { c.watchProgress(p) })
	}
}

// stop sends SIGTERM to the node of a machine.
func (c *simCluster) stop(m *machine) {
	if m.running() {
		m.stopping = time.Now()
		m.process.stop()
	}
}

// kill kills the node of a machine, which starts again after some time.
func (c *simCluster) kill(m *machine, downTime time.Duration) {
	if m.process != nil {
		m.downTime = downTime
		m.process.kill()
		c.superviseMachine(m)
	}
}

// superviseMachine does the work of a service manager.
func (c *simCluster) superviseMachine(m *machine) {
	switch p := m.process; {
	case p == nil:
	case p.dead.Load():
		c.note("%s has died", m)
		m.dir = c.copyOf(p.dir) // the goroutines of the process go on writing to the original
		p.stop()
		m.vacate()
	case p.ended.Load():
		c.note("%s has ended: %v", m, p.err)
		if m.stopping.IsZero() && time.Since(m.faultsEnd()) > 5*time.Second && time.Since(c.outageEnd) > 5*time.Second {
			c.fatal("%s has ended without a cause: %v", m, p.err)
		}
		if p.err != nil && !errors.Is(p.err, context.Canceled) {
			m.downTime = max(m.downTime, time.Second)
		}
		p.kill()
		m.vacate()
	case !m.stopping.IsZero() && time.Since(later(m.stopping, m.faultsEnd())) > 2*shutdownTimeout:
		c.fatal("%s has not stopped within twice its shutdown.timeout", m)
	}

	if m.process == nil && m.enabled && !time.Now().Before(m.startAt) {
		c.note("%s starts", m)
		c.start(m)
	}
}

func (m *machine) vacate() {
	m.process = nil
	m.startAt = time.Now().Add(m.downTime)
}
