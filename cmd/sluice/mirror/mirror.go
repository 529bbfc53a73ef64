// Package mirror implements `sluice mirror`: one node that runs a source and a sink for each of its databases. Mirror.Run shows the order
// of the steps. The mirror saves its connectors and dashboards in the lake (backup.go), so a node that has lost its directory gets them
// back.
package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/coordinator"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/topdir"
	"sluice.io/sluice/worker/source/pipe"
)

// Mirror is a run of `sluice mirror`.
type Mirror struct {
	Options
	// Name identifies the mirror in its lake.
	Name string
	// Databases has at least one element.
	Databases []*Database
	// Flags are those flags of the command line that say where the settings and the data are. The command that drops the slots repeats them.
	Flags []string

	// folder is what mirror.json has. claimFolder sets it.
	folder folder
	// converted reports whether this run has done all steps of a conversion but the last.
	converted bool
	// heldBack has the connectors that must not run, because they could not be told what this start hides. Only configure changes it.
	heldBack []string
}

// discoverEvery is how often the sink looks for new topics.
const discoverEvery = time.Second

// Run mirrors the databases until ctx ends, or all sources have failed.
func (m *Mirror) Run(ctx context.Context) error {
	began := time.Now()
	if m.For > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, m.For)
		defer cancel()
	}

	if err := m.prepare(); err != nil {
		return err
	}

	embedded := m.Settings.Kafka["bootstrap.servers"] == ""
	declared, err := m.declare(embedded)
	if err != nil {
		return err
	}
	if err := topdir.Create(m.Data); err != nil {
		return fmt.Errorf("--data is %s, but the directory cannot be created: %w", m.Data, err)
	}

	lock, err := node.LockDir(m.Data, "--data") // before the broker touches its files
	if err != nil {
		return err
	}
	defer lock.Close()

	if err := m.checkSlotsOwn(ctx, false); err != nil {
		return err
	}
	if err := m.claimFolder(ctx, embedded); err != nil {
		return err
	}
	if err := m.restoreLake(ctx); err != nil {
		return err
	}

	if m.folder.needsConversion() {
		err := m.convert(ctx, declared)
		if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			return nil
		}
		if err != nil {
			return err
		}
	}

	return m.mirror(ctx, began, declared)
}

// mirror runs the node with its sources, and shows what happens.
func (m *Mirror) mirror(ctx context.Context, began time.Time, declared []declaration) (err error) {
	broker := m.newBroker()
	defer broker.Close()
	var onDemand func(start bool) (string, error)
	if m.folder.Embedded {
		onDemand, err = m.brokerOnDemand(broker)
		if err != nil {
			return err
		}
	}

	n, saved, err := m.startNode(ctx, declared, onDemand)
	if err != nil {
		return err
	}
	defer saved.close()

	m.say("Watch the mirror: %s", n.URL())
	m.sayVersions()
	for _, d := range m.Databases {
		if len(m.Databases) > 1 && len(d.Findings) > 0 {
			m.say("%s:", d.Source.Shown)
		}
		database.Print(m.Out, d.Findings)
	}

	err = m.serve(ctx, n, declared, saved, func(life context.Context) error {
		err := m.show(life, began, n, broker)
		n.DrainSources(context.WithoutCancel(life))
		m.drain(n)
		return err
	})
	if !errors.Is(err, pipe.ErrTakenOver) { // otherwise the slots are those of the other mirror now, and must not be dropped
		m.farewell(n.Connectors())
	}
	return err
}

// startNode starts a node that saves its connectors in the lake. onDemand is its EmbeddedBroker. The caller must close the backup.
func (m *Mirror) startNode(ctx context.Context, declared []declaration, onDemand func(bool) (string, error)) (*node.Node, *savedConnectors,
	error) {
	saved, err := m.openBackup(ctx)
	if err != nil {
		return nil, nil, err
	}

	err = m.checkDatabases(saved.loaded)
	if err == nil {
		err = saved.prepareNode()
	}
	if err == nil {
		err = m.applyLakeDefaults(ctx, declared, saved)
	}
	var n *node.Node

	if err == nil {
		m.repairLake(ctx, declared, saved)
		n, err = node.Start(ctx, node.Options{
			Settings:        m.Settings,
			Version:         m.Version,
			Log:             m.Log,
			EmbeddedBroker:  onDemand,
			Timing:          coordinator.Timing{Discover: discoverEvery},
			VersionsMax:     m.versionsMax,
			NewLake:         m.hasNewLake,
			KeepVersionsFor: m.keepVersionsFor,
		})
	}

	if err != nil {
		saved.close()
		return nil, nil, err
	}
	saved.attach(n)
	return n, saved, nil
}

// prepare sets the defaults, and puts the passwords where the sources find them.
func (m *Mirror) prepare() error {
	m.setDefaults()
	return m.exportPasswords()
}

func (m *Mirror) setDefaults() {
	m.Program = cmp.Or(m.Program, "sluice")
	m.Every = cmp.Or(m.Every, 5*time.Second)
	m.Settle = cmp.Or(m.Settle, 5*time.Second)
	m.Settings.DataDir = filepath.Join(m.Data, "node")
	m.Settings.LakeURL = cmp.Or(m.Settings.LakeURL, "file://"+filepath.ToSlash(filepath.Join(m.Data, "lake")))
}

// serve runs the node with the mirror's connectors until work returns. The context of work ends with ctx, or when the node has failed.
func (m *Mirror) serve(ctx context.Context, n *node.Node, declared []declaration, saved *savedConnectors,
	work func(context.Context) error) error {
	nodeCtx, stopNode := context.WithCancel(context.WithoutCancel(ctx))
	defer stopNode()
	life, stopLife := context.WithCancel(ctx)
	defer stopLife()
	var configured atomic.Bool

	// The stored connectors lack the masks and exclusions of this start, and may begin by copying whole tables.
	n.Withhold(func(id cluster.TaskID) bool { return !configured.Load() || slices.Contains(m.heldBack, id.Connector) })
	var g errgroup.Group
	g.Go(func() error {
		defer stopLife() // a node that fails ends the run
		return n.Run(nodeCtx)
	})

	g.Go(func() error {
		saved.run(life)
		return nil
	})

	err := m.endConversion(life, n)
	if err == nil {
		err = saved.restore(life, declared)
	}
	if err == nil {
		err = m.configure(life, n, declared, saved)
	}
	if err == nil {
		configured.Store(true)
		err = work(life)
	}
	if life.Err() != nil && errors.Is(err, life.Err()) {
		err = nil
	}

	stopNode()
	return errors.Join(g.Wait(), err)
}
