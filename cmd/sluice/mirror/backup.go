package mirror

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"syscall"
	"time"

	"sluice.io/sluice/api"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/cmd/sluice/node/nodeclient"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
)

const (
	// backupTimeout limits each load and each save.
	backupTimeout = 30 * time.Second
	// backupInterval is how soon a change is saved whose own request could not save it.
	backupInterval = 5 * time.Second
)

// savedConnectors keeps the connectors and dashboards of a mirror's node in the lake.
//
// The saved state names its writer, and the node's directory has the same id in a file. If they agree, the Raft log is at least as new
// as the lake, and also has the literal secrets. Otherwise the directory is new, or the mirror has run elsewhere since, and the node starts
// empty and gets the saved state. The file is written after the restore, so an interrupted restore is repeated.
type savedConnectors struct {
	lake   objstore.Bucket
	mirror string
	dir    string // of the node
	log    *slog.Logger
	// loaded is the state in the lake at the start, or nil.
	loaded *mirrorstate.State
	// writer is the id of the directory, and outdated reports whether loaded has to be restored.
	writer   string
	outdated bool
	// versionsMax is the node's default for versions.max, which a cluster keeps when it adopts the mirror.
	versionsMax int64

	node     *node.Node
	restored chan struct{} // closed when the node's state may be changed and saved

	lock     chan struct{}                    // a mutex for what follows, which a request can stop waiting for
	declared map[string]mirrorstate.Connector // only Declared, Defaults and Hidden are used
	saved    *mirrorstate.State               // what the lake is known to have, before the secrets were removed
}

var _ api.Backup = (*savedConnectors)(nil)

// openBackup reads the mirror's state from the lake. It changes nothing.
func (m *Mirror) openBackup(ctx context.Context) (*savedConnectors, error) {
	lake, err := stores.Open(ctx, m.Settings.LakeURL)
	if err != nil {
		return nil, err
	}

	b := &savedConnectors{
		lake:     lake,
		mirror:   m.Name,
		dir:      m.Settings.DataDir,
		log:      slog.New(cmp.Or(m.Log, slog.DiscardHandler)),
		restored: make(chan struct{}),
		lock:     make(chan struct{}, 1),
		declared: map[string]mirrorstate.Connector{},
	}

	b.loaded, err = b.load(ctx)
	if err != nil {
		b.close()
		return nil, err
	}
	if b.loaded != nil {
		for _, c := range b.loaded.Connectors {
			b.declared[c.Name] = c
		}
	}
	return b, nil
}

// load returns the state in the lake, or nil. It fails if a cluster has adopted the mirror, which may then neither start nor save.
func (b *savedConnectors) load(ctx context.Context) (*mirrorstate.State, error) {
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()

	if err := mirrorstate.CheckNotAdopted(ctx, b.lake, b.mirror); err != nil {
		return nil, err
	}
	s, err := mirrorstate.Load(ctx, b.lake, b.mirror)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	return s, err
}

func (b *savedConnectors) close() { _ = b.lake.Close() } // every write is complete

func (b *savedConnectors) writerFile() string { return filepath.Join(b.dir, "writer") }

// prepareNode decides whether the saved state has to be restored. If so, it moves an outdated Raft log away, so that no task starts with
// an outdated configuration. It must be called before the node starts.
func (b *savedConnectors) prepareNode() error {
	id, err := os.ReadFile(b.writerFile())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	raft := filepath.Join(b.dir, "raft")
	_, err = os.Stat(raft)
	empty := errors.Is(err, fs.ErrNotExist)
	b.outdated = b.loaded != nil && (empty || b.loaded.Writer != string(id))
	if !b.outdated {
		b.writer = cmp.Or(string(id), rand.Text())
		return nil
	}

	b.writer = rand.Text()
	if err := os.RemoveAll(b.writerFile()); err != nil || empty {
		return err
	}

	b.log.Warn("the lake contains connectors that were saved from another data directory, and they replace this directory's connectors",
		"previous", raft+".outdated")
	if err := os.RemoveAll(raft + ".outdated"); err != nil {
		return err
	}
	return os.Rename(raft, raft+".outdated")
}

// attach makes a node save its changes. It must be called before the node runs.
func (b *savedConnectors) attach(n *node.Node) {
	b.node = n
	n.SaveChanges(b)
}

// restore loads the saved state into the node if necessary, and then allows changes. Secrets that were not saved are taken from declared.
func (b *savedConnectors) restore(ctx context.Context, declared []declaration) error {
	if err := nodeclient.AwaitReady(ctx, b.node); err != nil {
		return err
	}
	if b.outdated {
		if err := b.seed(ctx, declared); err != nil {
			return fmt.Errorf("restore the connectors from %s: %w", mirrorstate.Key(b.mirror), err)
		}
	}
	if err := writeDurably(b.writerFile(), b.writer); err != nil {
		return err
	}

	close(b.restored)
	return unlessDiskFull(b.Save(ctx))
}

// unlessDiskFull drops the error of a save to a full disk. The mirror must start, because its tasks free space, and run repeats the save.
func unlessDiskFull(err error) error {
	if errors.Is(err, syscall.ENOSPC) {
		return nil
	}
	return err
}

func (b *savedConnectors) seed(ctx context.Context, declared []declaration) error {
	known := map[string]map[string]string{}
	for _, d := range declared {
		known[d.name] = d.config
	}
	var connectors []cluster.Connector
	for _, c := range b.loaded.Connectors {
		connectors = append(connectors, c.Restored(known[c.Name]))
	}

	var dashboards []cluster.Dashboard
	for _, d := range b.loaded.Dashboards {
		dashboards = append(dashboards, cluster.Dashboard{Name: d.Name, Spec: d.Spec})
	}
	return b.node.Seed(ctx, connectors, dashboards)
}

// writeDurably creates a file that survives a power failure, unless it has that content already.
func writeDurably(path, content string) error {
	if old, err := os.ReadFile(path); err == nil && string(old) == content {
		return nil
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = f.WriteString(content)
	return errors.Join(err, f.Sync(), f.Close())
}

// AwaitRestored implements api.Backup.
func (b *savedConnectors) AwaitRestored(ctx context.Context) error {
	select {
	case <-b.restored:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Save implements api.Backup.
func (b *savedConnectors) Save(ctx context.Context) error { return b.update(ctx, func() {}) }

// noteDeclared saves which properties the mirror has given a connector.
func (b *savedConnectors) noteDeclared(ctx context.Context, d declaration) error {
	err := b.update(ctx, func() {
		b.declared[d.name] = mirrorstate.Connector{Declared: slices.Sorted(maps.Keys(d.config)), Defaults: d.defaults, Hidden: d.hidden}
	})
	return unlessDiskFull(err)
}

// update calls change under the lock, and then saves the state unless the lake has it.
func (b *savedConnectors) update(ctx context.Context, change func()) error {
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	select {
	case b.lock <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("wait for the previous save of the connectors: %w", ctx.Err())
	}
	defer func() { <-b.lock }()

	change()
	now := b.state()
	if reflect.DeepEqual(now, b.saved) {
		return nil
	}
	if err := b.checkWriter(ctx); err != nil {
		return err
	}

	b.saved = nil // a write that fails may still have taken effect
	if err := mirrorstate.Save(ctx, b.lake, b.mirror, *now); err != nil {
		return err
	}
	b.saved = now
	return nil
}

// checkWriter returns an error if a mirror that started later has saved its state.
func (b *savedConnectors) checkWriter(ctx context.Context) error {
	s, err := b.load(ctx)
	if err != nil || s == nil || s.Writer == b.writer || (b.loaded != nil && s.Writer == b.loaded.Writer) {
		return err
	}
	return fmt.Errorf("another mirror named %s has started on this lake: stop this one, and make the change there", b.mirror)
}

// state returns what the node has now.
func (b *savedConnectors) state() *mirrorstate.State {
	s := &mirrorstate.State{Writer: b.writer, VersionsMax: b.versionsMax}
	for _, c := range b.node.Connectors() {
		d := b.declared[c.Name]
		s.Connectors = append(s.Connectors, mirrorstate.Connector{
			Name:     c.Name,
			Target:   c.Target,
			Config:   c.Config,
			Declared: d.Declared,
			Defaults: d.Defaults,
			Hidden:   d.Hidden,
			Origin:   c.Origin,
		})
	}

	for _, d := range b.node.Dashboards() {
		s.Dashboards = append(s.Dashboards, mirrorstate.Dashboard{Name: d.Name, Spec: d.Spec})
	}
	return s
}

// run saves changes whose requests have failed after they took effect, until ctx ends. Without a change it sends no request to the lake.
func (b *savedConnectors) run(ctx context.Context) {
	if b.AwaitRestored(ctx) != nil {
		return
	}
	ticker := time.NewTicker(backupInterval)
	defer ticker.Stop()

	failing := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		err := b.Save(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			b.log.Warn("a change of the connectors is not saved in the lake yet; the mirror keeps trying", "error", err)
		}
		failing = err != nil
	}
}
