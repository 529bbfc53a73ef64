package controlplane

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/controlround"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/classes"
)

// Connectors answers for connectors of any class, on any node: what the coordinator and the API need to know besides the state of the
// cluster. Its fields are set before its first use. It is safe for concurrent use.
type Connectors struct {
	class.Node
	// Defaults are those for new configurations.
	Defaults config.Defaults
	// Formats decodes the records that show how far Debezium has come.
	Formats *cdc.Registry
	// AskTask sends a class.Request to the task that serves a connector.
	AskTask func(ctx context.Context, c cluster.Connector, op string, tables []string, id string) (json.RawMessage, error)

	index   lineage.ClaimIndex
	graphs  graphCache
	parsed  controlround.Memo[class.Connector]
	sharers sharers
	silent  silentLakes
	listing readSlots
	shared  sync.Map // what noteOverlap has found (overlapNote), by connector
	planned sync.Map // the version of each connector that was last planned
	streams sync.Map // the *sinkStreams of the sinks that somebody has waited for, by connector

	// parsedInNewLake replaces parsed once the node has learned that its lake has other defaults.
	parsedInNewLake controlround.Memo[class.Connector]
}

// checkTimeout limits the checks of a class for a new configuration.
const checkTimeout = 4 * time.Second

// Discover returns the topics and tasks of a connector.
func (cs *Connectors) Discover(ctx context.Context, c cluster.Connector) ([]cluster.Topic, []cluster.Task, error) {
	conn, err := cs.parseForPlan(c)
	if err != nil {
		return nil, nil, err
	}

	cs.noteOverlap(c)
	topics, tasks, err := conn.Plan(ctx, cs.Node)
	g := cs.graphAfterPlan(c, tasks)

	cs.clearDeletedSources(g, c)
	if err != nil {
		return topics, tasks, err
	}
	if s, ok := conn.(class.Selector); ok {
		cs.noteGoneTopics(g, c, s, topics)
	}

	cs.noteAbandonedInputs(ctx, g, c)
	cs.notePausedGold(g, c)
	return topics, tasks, inheritedTrace(g, c.Name)
}

// parseForPlan parses a connector, unless a recent round has done so.
func (cs *Connectors) parseForPlan(c cluster.Connector) (conn class.Connector, err error) {
	memo := &cs.parsed
	if isNew := cs.Defaults.NewLake; isNew != nil && isNew() {
		memo = &cs.parsedInNewLake
	}

	conn = memo.Get(c, func() (parsed class.Connector, valid bool) {
		parsed, _, err = classes.Parse(c, cs.Defaults.ForTasks())
		return parsed, err == nil
	})
	return conn, err
}

// MinVersion returns the version of commands that every node must know before a connector with this configuration may exist.
func (cs *Connectors) MinVersion(props map[string]string) uint32 {
	if cs.Defaults.Dialect == string(sql.Postgres) { // a gold table may get that dialect without naming it
		props = maps.Clone(props)
		props[config.GoldDialectKey] = cs.Defaults.Dialect
	}
	plugins := cs.Defaults.Registry
	if plugins == nil {
		plugins = config.NewRegistry("")
	}
	return plugins.MinVersion(props)
}

// Validate is the final check before a configuration is agreed on: it must be valid, and no other connector may write one of its tables.
func (cs *Connectors) Validate(_ context.Context, c cluster.Connector, others []cluster.Connector) error {
	conn, err := cs.parseChecked(c)
	if err != nil {
		return err
	}
	if o, found := cs.newOverlap(c.Name, conn, others); found {
		return class.Invalidf("%s", o.Reason())
	}
	return nil
}

// parseChecked parses a configuration that is about to be stored. config.Check has refused new values of the properties that an earlier
// release ignored, so those that remain count as stored.
func (cs *Connectors) parseChecked(c cluster.Connector) (class.Connector, error) {
	defaults := cs.Defaults
	defaults.Current = c.Config
	conn, _, err := classes.Parse(c, defaults)
	return conn, err
}

// Check is the config.Plugin.Look of every class. It checks the writers of the tables, and then what the class checks.
func (cs *Connectors) Check(ctx context.Context, props map[string]string) []config.Problem {
	name := props["name"]
	conn, err := cs.parseChecked(cluster.Connector{Name: name, Config: props})
	if err != nil {
		return nil // another check reports it
	}

	others := slices.DeleteFunc(slices.Clone(cs.Cluster.Connectors()), func(c cluster.Connector) bool { return c.Name == name })
	if o, found := cs.newOverlap(name, conn, others); found {
		return []config.Problem{{Key: o.Mine.Key, Reason: o.Reason()}}
	}
	if checker, ok := conn.(class.GraphChecker); ok {
		if problems := checker.CheckGraph(cs.Graph()); len(problems) > 0 {
			return problems
		}
	}

	checker, ok := conn.(class.Checker)
	if !ok {
		return cs.rollbackNotes(props)
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	return append(checker.Check(ctx, cs.Node), cs.rollbackNotes(props)...)
}

// errCannot is in the error for a request that the class of a connector does not support.
var errCannot = errors.New("which does not support")

// able returns a connector as an optional interface of package class. what names the request for the error.
func able[T any](cs *Connectors, c cluster.Connector, what string) (T, error) {
	conn, of, err := classes.Parse(c, cs.Defaults.ForTasks())
	can, ok := conn.(T)
	if err == nil && !ok {
		err = class.Invalidf("connector %s is of the class %s, %w %s", c.Name, of.Name, errCannot, what)
	}
	return can, err
}

// Offsets returns the progress of a connector, sorted.
func (cs *Connectors) Offsets(ctx context.Context, c cluster.Connector) ([]class.Offset, error) {
	conn, err := able[class.OffsetReader](cs, c, "offsets")
	if err != nil {
		return nil, unlessCannot(err)
	}
	return conn.Offsets(ctx, cs.Node)
}

// Partitions returns how far a connector is with each partition that it reads.
func (cs *Connectors) Partitions(ctx context.Context, c cluster.Connector) ([]class.Partition, error) {
	conn, err := able[class.PartitionLister](cs, c, "partitions")
	if err != nil {
		return nil, unlessCannot(err)
	}
	return conn.Partitions(ctx, cs.Node)
}

// unlessCannot returns nil if err only says that a class has no such list.
func unlessCannot(err error) error {
	if errors.Is(err, errCannot) {
		return nil
	}
	return err
}

// Move sets the progress of all given partitions, or of none.
func (cs *Connectors) Move(ctx context.Context, c cluster.Connector, to []class.Offset) error {
	conn, err := able[class.OffsetMover](cs, c, "changing offsets")
	if err != nil {
		return err
	}
	return conn.Move(ctx, cs.Node, to)
}

// RaiseEpoch begins a new epoch in the silver tables of a connector, or in one of them.
func (cs *Connectors) RaiseEpoch(ctx context.Context, c cluster.Connector, table, source string) ([]class.RaisedEpoch, error) {
	conn, err := able[class.EpochRaiser](cs, c, "epochs: they order the changes of a source database, so raise the epoch of the sink that "+
		"reads it")
	if err != nil {
		return nil, err
	}
	return conn.RaiseEpoch(ctx, cs.Node, table, source)
}

// Sweep answers whether the rows that a snapshot lacks are deleted, and returns a sentence about the outcome.
func (cs *Connectors) Sweep(ctx context.Context, c cluster.Connector, path, snapshot string, confirm bool) (string, error) {
	conn, err := able[class.Sweeper](cs, c, "sweeps")
	if err != nil {
		return "", err
	}
	path, err = tablePath(path)
	if err != nil {
		return "", err
	}
	return conn.Sweep(ctx, cs.Node, path, snapshot, confirm)
}

// tablePath returns a path from a request in its usual form.
func tablePath(path string) (string, error) {
	clean := strings.Trim(path, "/")
	if !fs.ValidPath(clean) {
		return "", class.Invalidf("%q is not a table path, such as silver/orders", path)
	}
	return clean, nil
}
