package raftnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"sluice.io/sluice/internal/sys/delay"
)

// faultLasts is how long a failed write counts if its file is not written again. It is longer than the longest pause after which a leader
// sends its entries again (10 s), so that the fault of a follower does not come and go.
const faultLasts = 15 * time.Second

// disk carries out the writes to a node's directory, and knows whether they fail or hang. It is safe for concurrent use.
type disk struct {
	dir       string
	hangAfter time.Duration
	before    func(ctx context.Context, path string) error // see Options.BeforeWrite
	ctx       context.Context                              // ends when the node closes
	cancel    context.CancelFunc

	mu      sync.Mutex
	pending map[*time.Time]bool // the starts of the writes that have not returned
	failed  map[string]failure  // by name, for the files whose last write failed
}

type failure struct {
	err error
	at  time.Time
}

func newDisk(o Options) *disk {
	ctx, cancel := context.WithCancel(context.Background())
	return &disk{
		dir:       o.Dir,
		hangAfter: 4 * o.Timing.withDefaults().Heartbeat,
		before:    o.BeforeWrite,
		ctx:       ctx,
		cancel:    cancel,
		pending:   map[*time.Time]bool{},
		failed:    map[string]failure{},
	}
}

// write calls do, which writes to the named file or directory.
func (d *disk) write(name string, do func() error) (err error) {
	start := time.Now()
	d.mu.Lock()
	d.pending[&start] = true
	d.mu.Unlock()

	if d.before != nil {
		err = d.before(d.ctx, filepath.Join(d.dir, name))
	}
	if err == nil {
		err = do()
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.pending, &start)
	delete(d.failed, name)
	if err != nil {
		d.failed[name] = failure{err, time.Now()}
	}
	return err
}

// hangs reports whether a write has been pending for too long.
func (d *disk) hangs() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for start := range d.pending {
		if time.Since(*start) >= d.hangAfter {
			return true
		}
	}
	return false
}

// failedWithin returns the error of the last write to a file, unless that is longer ago than age.
func (d *disk) failedWithin(name string, age time.Duration) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f, ok := d.failed[name]; ok && time.Since(f.at) < age {
		return f.err
	}
	return nil
}

// DiskFault returns an error if the node's writes to its directory fail or hang. It does not block.
func (n *Node) DiskFault() error {
	if n.disk.hangs() {
		return fmt.Errorf("a write to %s has been hanging for more than %s", n.disk.dir, n.disk.hangAfter)
	}

	for _, name := range []string{probeFile, dbFile, snapshotDir} {
		err := n.disk.failedWithin(name, faultLasts)
		if inFile, ok := errors.AsType[*fs.PathError](err); ok {
			err = inFile.Err
		}
		if err != nil {
			return fmt.Errorf("writes to %s fail: %w", n.disk.dir, err)
		}
	}

	return nil
}

// probeDisk probes the disk until the node closes. A node that is alone has nobody to give its work to, so it leaves a healthy disk idle.
func (n *Node) probeDisk() {
	for {
		if !delay.Sleep(n.disk.ctx, n.disk.hangAfter) {
			return
		}
		if len(n.Servers()) > 1 || n.DiskFault() != nil {
			n.disk.probe()
		}
	}
}

// probe writes a small file and removes it, so that a fault is noticed while the log is idle.
func (d *disk) probe() {
	_ = d.write(probeFile, func() error { // write records the error
		if d.dir == "" {
			return nil
		}

		path := filepath.Join(d.dir, probeFile)
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
		if err != nil {
			return err
		}
		defer os.Remove(path)
		defer f.Close()

		if _, err := f.Write(make([]byte, 4096)); err != nil {
			return err
		}
		return f.Sync()
	})
}
