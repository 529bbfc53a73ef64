package bans

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/keycopy"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/tableio"
)

// Every record passes a Guard before it is stored. The Guard drops a record that is banned as a whole, and has a scrubber remove banned and
// excluded values from the others.

// Options describe a topic of a connector.
type Options struct {
	Connector, Topic string
	Partitions       int32
	// IsDirect means that a source sends the records without Kafka, so that they cannot wait.
	IsDirect bool
	Bucket   objstore.Bucket
	// Excluded has the columns and members that must never be stored.
	Excluded  scrub.Column
	Decisions approval.Decisions
	// Sink, Notices and NewScrubber may be nil.
	Sink        *config.Sink
	Notices     notice.Reporter
	NewScrubber func() (*scrub.Scrubber, error)
	// Emptied is called, possibly several times, for a column that was stored as NULL until an operator ended its ban.
	Emptied func(ctx context.Context, column Lifted) error
	Now     func() time.Time
}

// OptionsOf returns the Options for records that pass outside of their partition's task, as in a retry or a preview. cfg has the settings
// of the topic.
func OptionsOf(cfg *config.Sink, topic string, lake objstore.Bucket, formats *cdc.Registry, notices notice.Reporter) Options {
	return Options{
		Connector:   cfg.Name,
		Topic:       topic,
		Bucket:      lake,
		Excluded:    scrub.Column{Names: hiding.NeverStoredIn(cfg, topic), Separator: hiding.Separator(cfg)},
		Decisions:   cfg.Decisions,
		Sink:        cfg,
		Notices:     notices,
		NewScrubber: func() (*scrub.Scrubber, error) { return scrub.New(formats, cfg) },
		Emptied:     func(context.Context, Lifted) error { return nil }, // The partitions record that.
		Now:         time.Now,
	}
}

// Topic has what the Guards of a topic's partitions share. It is safe for concurrent use.
type Topic struct {
	opts  Options
	cache banCache
	// keySamples is shared by the Guards of all partitions.
	keySamples keycopy.Samples
}

// NewTopic returns a Topic without reading the lake.
func NewTopic(o Options) *Topic { return &Topic{opts: o} }

// Stored returns the bans that the lake has now, or nil. It returns the same pointer until they change.
func (t *Topic) Stored(ctx context.Context) (*Bans, error) {
	return t.cache.load(ctx, t.opts.Bucket, t.opts.Topic)
}

func (t *Topic) newScrubber() (*scrub.Scrubber, error) {
	if t.opts.NewScrubber == nil {
		return nil, tableio.Permanent(fmt.Errorf("values of %s were erased, and this writer cannot keep them out of bronze", t.opts.Topic))
	}
	return t.opts.NewScrubber()
}

// DecodeFunc returns the changes of a record after the connector's transforms. They are valid until the next call.
type DecodeFunc func(*connectors.Record) ([]connectors.Change, error)

// Guard decides what may be stored of the records of one partition. It belongs to one goroutine.
type Guard struct {
	topic      *Topic
	decode     DecodeFunc
	bans       *Bans           // nil if nothing of the topic was erased
	lastBanned bool            // the previous record was banned
	scrubber   *scrub.Scrubber // nil unless values must be removed from records
	columns    *columnWatch    // nil if no erased column concerns the topic
	excluded   []string        // the result of Excluded
	inherited  inherited
	// keys examines the records before their excluded values are removed, which no decoder sees. It is nil if there are none.
	keys *keycopy.Detector
	// lacksOrigins means that the Guard has not looked for the erased columns of other tables yet, and may have to.
	lacksOrigins bool
}

// NewGuard returns a Guard with the bans that the lake has now.
func (t *Topic) NewGuard(ctx context.Context, decode DecodeFunc) (*Guard, error) {
	bans, err := t.loadDecidedBans(ctx)
	if err != nil {
		return nil, err
	}

	g := &Guard{topic: t, decode: decode, bans: bans, lacksOrigins: !t.opts.IsDirect}
	editsRecords := bans != nil && len(bans.columns)+len(bans.selections) > 0
	if editsRecords || len(t.opts.Excluded.Names) > 0 {
		g.bans = cmp.Or(bans, New())
		g.scrubber, err = t.newScrubber()
		if err != nil {
			return nil, err
		}
	}

	if len(t.opts.Excluded.Names) > 0 && t.opts.Sink != nil {
		g.keys = keycopy.New(t.opts.Sink, g.scrubber, notice.Or(t.opts.Notices), &t.keySamples)
	}

	clearSettled(&t.opts, bans.Columns())
	if len(bans.Columns()) > 0 {
		g.columns = newColumnWatch(&t.opts, bans, g.scrubber)
	}
	return g, nil
}

// Admit returns a record as it may be stored, and its changes. The record is nil if all of it was erased. If it is a dead letter, the
// error says why, and the record is stored nevertheless. Pass any other error to Resolve.
//
// Admit sends no request, so the caller may hold a lock.
func (g *Guard) Admit(original *connectors.Record) (*connectors.Record, []connectors.Change, error) {
	rec, changes, err := g.decodeStorable(original)
	poison, isPoison := connectors.IsPoison(err)
	if err != nil && !isPoison {
		return nil, nil, err
	}
	if rec == nil || (g.bans != nil && g.banned(rec, changes, poison)) {
		return nil, nil, nil
	}

	// An erased column may return in a renamed or copied table. The tables that it could come from are the origins, and this error makes
	// Resolve read them from the lake.
	if g.lacksOrigins && g.needsOrigins(changes, poison) {
		return nil, nil, &newTable{}
	}
	if g.columns != nil && len(changes) > 0 {
		if err := g.columns.see(rec, &changes[0]); err != nil {
			return nil, nil, err
		}
	}

	if g.keys != nil && rec != original {
		g.keys.Examine(original, rec, changes)
	}
	return rec, changes, err
}

// Jump tells the Guard that the next record does not follow the previous one in its partition.
func (g *Guard) Jump() { g.lastBanned = false }

// Resolve reads and updates the bans in the lake, if an error of Admit asks for that. It returns nil if the record can be tried again, an
// *Undecided if it must wait for an operator, and any other error as it is.
func (g *Guard) Resolve(ctx context.Context, err error) error {
	// If the columns of a source table change, an erased column may have been renamed.
	if change, ok := errors.AsType[*columnListChange](err); ok {
		return g.followColumnList(ctx, change)
	}
	if table, ok := errors.AsType[*newTable](err); ok {
		return g.compareTable(ctx, table.sighting)
	}
	if stop, ok := errors.AsType[*excludedKey](err); ok {
		return g.noteFound(ctx, stop)
	}
	return err
}

// Readmitter passes the records of retried dead letters through a Guard.
type Readmitter interface {
	// Readmit returns the record to store in place of one, which is stored itself to keep it, or nil if it was erased. There are no changes
	// if it still cannot be decoded.
	Readmit(ctx context.Context, stored *connectors.Record) (*connectors.Record, []connectors.Change, error)
	// Confirm must succeed directly before results of Readmit are committed.
	Confirm(ctx context.Context) error
}
