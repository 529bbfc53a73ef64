package eventtable

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/tableio"
)

// Options configure a Maintainer.
type Options struct {
	// Connector is the store, Topic that of its events.
	Connector, Topic string
	Bucket           objstore.Bucket
	// Path is the event table's, Bronze that of the topic's bronze table.
	Path, Bronze string
	Tables       *tableio.Tables
	// MaxBytes is approximately how much memory events may take before they are written to files; 0: 32 MiB.
	MaxBytes int64
	// MaxCommit is approximately how many bytes of bronze a commit covers if there is much to do; 0: 64 MiB.
	MaxCommit int64
	Logger    *slog.Logger
}

// Maintainer copies events from bronze to the event table. It is owned by one goroutine.
type Maintainer struct {
	o   Options
	log *slog.Logger
	dec *events.Rows
	// before is the bronze table as it was when everything in it had been looked at, and at the event table's progress then; nil: not known.
	before *delta.Snapshot
	at     map[int32]int64
	seen   map[int32]int64
	// version is that of the bronze table which the last Step has read.
	version int64
}

// New returns a Maintainer.
func New(o Options) (*Maintainer, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.MaxBytes <= 0 {
		o.MaxBytes = 32 << 20
	}
	if o.MaxCommit <= 0 {
		o.MaxCommit = 64 << 20
	}

	dec, err := events.NewRows()
	if err != nil {
		return nil, err
	}
	return &Maintainer{o: o, dec: dec, log: o.Logger.With("connector", o.Connector, "table", o.Path)}, nil
}

// Step appends what bronze has received since the last step and returns the number of events. Without a bronze table it
// does nothing; otherwise it creates the event table if necessary. An error leaves the table unchanged, and the next
// Step starts from there.
func (m *Maintainer) Step(ctx context.Context) (appended int64, err error) {
	source, err := m.o.Tables.Open(ctx, m.o.Bucket, m.o.Bronze)
	if errors.Is(err, delta.ErrNotTable) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}

	upto, err := source.Snapshot(ctx)
	if err != nil {
		return 0, err
	}

	m.version = upto.Version
	t, err := m.o.Tables.Open(ctx, m.o.Bucket, m.o.Path)
	if errors.Is(err, delta.ErrNotTable) {
		t, err = m.o.Tables.OpenOrCreate(ctx, m.o.Bucket, m.o.Path, createOptions(m.o.Connector))
	}
	if err != nil {
		return 0, err
	}

	s, err := t.Snapshot(ctx)
	if err != nil {
		return 0, err
	}
	if err := MayAppend(s); err != nil {
		return 0, tableio.Permanent(err)
	}

	all := m.offsets(upto)
	next, err := m.steps(upto, s, all, upto.Version)
	if err != nil {
		return 0, err
	}
	if len(next) == 0 {
		m.seen = all
		return 0, nil
	}

	before, at, err := m.since(ctx, upto, s)
	if err != nil {
		return 0, err
	}
	if before != nil && maps.Equal(m.offsets(before), all) {
		m.seen = all
		return 0, nil
	}

	p := &pass{m: m, t: t, w: &writer{s: s, max: m.o.MaxBytes}}
	if err := p.read(ctx, before, upto, at); err != nil {
		return p.appended, lost(m, err)
	}
	if p.appended+p.w.events == 0 { // there were no events: the next commit records that
		m.before, m.at, m.seen = upto, at, all
		return 0, nil
	}

	m.before = nil
	if err := p.commit(ctx, upto, all, upto.Version); err != nil {
		return p.appended, lost(m, err)
	}
	m.before, m.at, m.seen = upto, all, all
	return p.appended, nil
}

// Seen returns the offsets below which the event table had all events after the last Step.
func (m *Maintainer) Seen() map[int32]int64 { return m.seen }

// SeenVersion returns the version of the bronze table whose events the event table has after a Step without an error. It returns -1
// if another node has committed first, perhaps with fewer events.
func (m *Maintainer) SeenVersion() int64 { return m.version }

// lost returns nil if err means that another node was faster, and otherwise err.
func lost(m *Maintainer, err error) error {
	if errors.Is(err, tableio.ErrLost) {
		m.log.Info("another node has appended the events")
		m.version = -1
		return nil
	}
	return err
}

// offsets are the next offsets of all partitions that a table has, bronze or this one.
func (m *Maintainer) offsets(s *delta.Snapshot) map[int32]int64 {
	return bronze.Offsets(s, m.o.Connector, m.o.Topic)
}

// steps returns the progress of the event table when it has all events below some offsets, and everything that bronze
// has at a version (-1: that is not known). It returns none if there is nothing new.
func (m *Maintainer) steps(upto, s *delta.Snapshot, offsets map[int32]int64, version int64) ([]tableio.Step, error) {
	theirs, ours := bronze.TopicNumbers(upto), bronze.TopicNumbers(s)
	known := func(n int64) bool { return slices.Contains(ours, bronze.OriginalTopic(s, n)) }
	if len(theirs) > 0 && len(ours) > 0 && !slices.ContainsFunc(theirs, known) {
		return nil, tableio.Permanent(fmt.Errorf("%s holds events of topic %s, which has since been deleted and created again: move the table "+
			"away, or give the event store another events.path",
			s.Table().URL(), m.o.Topic))
	}

	var steps []tableio.Step
	for _, id := range slices.Sorted(maps.Keys(offsets)) {
		p, err := bronze.ProgressOf(s, m.o.Connector, m.o.Topic, "", id)
		if err != nil {
			return nil, err
		}
		if offsets[id] > p.Next {
			steps = append(steps, p.Steps(offsets[id])...)
		}
	}

	if len(steps) == 0 {
		return nil, nil
	}
	if len(ours) == 0 && len(theirs) > 0 {
		steps = append(steps, tableio.Step{App: bronze.TopicAppID(m.o.Connector, m.o.Topic), From: -1, To: theirs[0]})
		steps = append(steps, bronze.InheritedSteps(upto)...)
	}

	from := s.TxnVersion(m.versionApp(upto))
	if version > from {
		steps = append(steps, tableio.Step{App: m.versionApp(upto), From: from, To: version})
	}
	return steps, nil
}

// versionApp returns the name of the txn with the version of a bronze table whose events are all there. It only saves
// reading, since the offsets decide.
func (m *Maintainer) versionApp(source *delta.Snapshot) string {
	return lakeformat.TxnProgress + m.o.Connector + "/bronze/" + source.Metadata.ID
}

// since returns the version of the bronze table up to which everything was examined, or nil if it is not known, and the
// event table's progress.
func (m *Maintainer) since(ctx context.Context, upto, s *delta.Snapshot) (before *delta.Snapshot, at map[int32]int64, err error) {
	at = m.offsets(s)
	if m.before != nil && m.before.Metadata.ID == upto.Metadata.ID && m.before.Version <= upto.Version && maps.Equal(at, m.at) {
		return m.before, at, nil
	}
	v, ok := s.Txn(m.versionApp(upto))
	if !ok || v > upto.Version {
		return nil, at, nil
	}

	before, err = upto.Table().SnapshotAt(ctx, v)
	if errors.Is(err, delta.ErrVersionNotFound) {
		return nil, at, nil // the log no longer reaches back so far: read all files, and let the offsets decide what is new
	}
	return before, at, err
}
