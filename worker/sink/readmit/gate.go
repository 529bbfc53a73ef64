// Package readmit leads the records of retried dead letters along the road of new records: through the connector's decoder, its schema
// registry, and the guard that keeps erased and excluded values out. It reads a record from Kafka if its value was withheld from the lake.
//
// A retry runs between the merges of a table task. So where a partition would wait or stop, a retry refuses the record, whose dead letter
// stays open.
package readmit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/erase"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/tableio"
)

// answerTimeout limits the wait for Kafka or a registry. One that has not answered is not asked again in the same retry.
const answerTimeout = 10 * time.Second

// Options describe the retry of one topic.
type Options struct {
	Run   *sinktask.TaskRun
	Lake  objstore.Bucket
	Topic string
	// Config has the settings of the topic.
	Config *config.Sink
	// Refuse is called for each record that stays a dead letter. summary is the reason without values of the record.
	Refuse func(rec *connectors.Record, reason, summary string)
}

// Gate admits the records of one retry. It belongs to one goroutine.
type Gate struct {
	opts       Options
	guard      *bans.Guard
	topic      *bans.Topic
	bans       *bans.Bans // as they were before the guard has read them
	erasedRows func() (*erase.ErasedRows, error)
	originals  originals

	last        *connectors.Record
	unconfirmed map[int32]bool // the partitions of the records since the last call of Confirm
	registryErr error
}

var _ bans.Readmitter = (*Gate)(nil)

// Open returns a Gate with the bans that the lake has now. The caller must call Close.
func Open(ctx context.Context, o Options) (*Gate, error) {
	cfg := o.Config
	decoder, err := o.Run.Decoder(cfg)
	if err != nil {
		return nil, tableio.Permanent(err)
	}

	g := &Gate{opts: o, originals: originals{Options: o}, unconfirmed: map[int32]bool{}}
	g.erasedRows = sync.OnceValues(func() (*erase.ErasedRows, error) { return erase.LoadErasedRows(ctx, o.Lake, cfg, o.Topic) })
	g.topic = bans.NewTopic(bans.OptionsOf(cfg, o.Topic, o.Lake, o.Run.Runner.Options.Formats, o.Run.Notices))

	g.bans, err = g.topic.Stored(ctx)
	if err != nil {
		return nil, err
	}

	g.guard, err = g.topic.NewGuard(ctx, func(rec *connectors.Record) ([]connectors.Change, error) { return decoder.Decode(nil, rec) })
	if err != nil {
		return nil, err
	}
	return g, nil
}

// Close releases the connection to Kafka, if there is one.
func (g *Gate) Close() { g.originals.close() }

// Readmit implements bans.Readmitter. A record that only a transform refuses has its changes, since bronze stores those.
func (g *Gate) Readmit(ctx context.Context, stored *connectors.Record) (*connectors.Record, []connectors.Change, error) {
	g.opts.Run.Watchdog.Moved()
	if g.last != nil && (stored.Partition != g.last.Partition || stored.Offset != g.last.Offset+1) {
		g.guard.Jump()
	}
	g.last = stored

	rec, changes, err := g.admitStored(ctx, stored)
	if ctx.Err() != nil {
		return nil, nil, ctx.Err()
	}

	if err != nil {
		g.opts.Refuse(stored, reasonOf(err), summaryOf(err))
	}
	if !isDecoded(err) {
		return stored, nil, nil
	}

	g.unconfirmed[stored.Partition] = true
	if reflect.DeepEqual(rec, stored) {
		return stored, changes, nil
	}
	return rec, changes, nil
}

// isDecoded reports whether the format has accepted a record, given the error of its decoder.
func isDecoded(err error) bool {
	if poison, ok := connectors.IsPoison(err); ok {
		return poison.Stage == connectors.StageTransform
	}
	return err == nil
}

func reasonOf(err error) string {
	if poison, ok := connectors.IsPoison(err); ok {
		return poison.Letter(nil, "").Reason
	}
	if held, ok := errors.AsType[*bans.Undecided](err); ok { // Its notice is not raised, since the topic does not wait.
		n := held.Notices[0]
		return fmt.Sprintf("the column %s may have erased values: review it, and then retry.\n%s", n.Key.Subject, n.Repair)
	}
	return redact.Text(err)
}

func summaryOf(err error) string {
	if poison, ok := connectors.IsPoison(err); ok {
		return bans.ReasonWithoutValues(poison)
	}
	return reasonOf(err)
}

// admitStored is like Guard.Admit for a record as the lake has it.
func (g *Gate) admitStored(ctx context.Context, stored *connectors.Record) (*connectors.Record, []connectors.Change, error) {
	original := *stored
	if scrub.IsRemoved(stored) {
		fetched, err := g.originals.fetch(ctx, stored)
		if err != nil {
			return nil, nil, fmt.Errorf("the lake does not have the value of %s: %w", stored.EventID(), err)
		}
		original = *fetched
	}

	rec, changes, err := g.admit(ctx, original)
	if !isDecoded(err) && original.Schemas != nil { // They may have come from the wrong registry.
		original.Schemas = nil
		rec, changes, err = g.admit(ctx, original)
	}
	if !isDecoded(err) {
		return nil, nil, err
	}

	isErased, lookupErr := g.isOfErasedRow(changes)
	if lookupErr != nil {
		return nil, nil, lookupErr
	}
	if isErased {
		return nil, nil, nil
	}
	return rec, changes, err
}

// admit passes a record through the guard, and sends the requests that this needs.
func (g *Gate) admit(ctx context.Context, original connectors.Record) (*connectors.Record, []connectors.Change, error) {
	deadline := time.Now().Add(answerTimeout)
	for {
		rec, changes, err := g.guard.Admit(&original)
		if _, isPoison := connectors.IsPoison(err); err == nil || isPoison {
			return rec, changes, err
		}

		if missing, ok := errors.AsType[connectors.Awaited](err); ok {
			err = g.awaitSchema(ctx, missing, deadline)
		} else {
			err = g.guard.Resolve(ctx, err)
		}

		if err != nil {
			return nil, nil, err
		}
	}
}

func (g *Gate) awaitSchema(ctx context.Context, missing connectors.Awaited, deadline time.Time) error {
	if g.registryErr != nil {
		return g.registryErr
	}

	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	trouble := "it does not answer"
	err := missing.Await(ctx, func(text string) { trouble = cmp.Or(text, trouble) })
	if err != nil {
		g.registryErr = fmt.Errorf("the schema registry cannot be used (%s): retry when it is available", trouble)
	}
	return g.registryErr
}

// isOfErasedRow reports whether a record is about a row that was erased since. That erasure could not read it, so it may have no ban.
func (g *Gate) isOfErasedRow(changes []connectors.Change) (bool, error) {
	rows, err := g.erasedRows()
	if err != nil {
		return false, err
	}

	isErased := func(c connectors.Change) bool { return rows.Has(&c) }
	if !slices.ContainsFunc(changes, isErased) {
		return false, nil
	}

	isOther := func(c connectors.Change) bool { return c.Kind == connectors.RowChange && !c.HasHint() && !isErased(c) }
	if slices.ContainsFunc(changes, isOther) {
		return false, errors.New("the record has the changes of an erased row and of others: send the others again, and dismiss the dead letter")
	}
	return true, nil
}

// Confirm implements bans.Readmitter. It records which columns were excluded, as the commit of a partition does. It fails if an erasure has
// stored a ban since Open, because that erasure may have passed the table already.
func (g *Gate) Confirm(ctx context.Context) error {
	if err := g.recordExclusions(ctx); err != nil {
		return err
	}

	now, err := g.topic.Stored(ctx)
	if err != nil {
		return err
	}
	if now != g.bans {
		return tableio.Retry(fmt.Errorf("the erasures of %s have changed, so the retry of its dead letters starts again", g.opts.Topic))
	}
	return nil
}

func (g *Gate) recordExclusions(ctx context.Context) error {
	columns := g.guard.Excluded()
	if len(columns) == 0 {
		return nil
	}

	table, err := g.opts.openProgress(ctx)
	if err != nil {
		return err
	}

	for partition := range g.unconfirmed {
		if err := bronze.RecordExclusions(ctx, table, bronze.TopicPartition{Topic: g.opts.Topic, Partition: partition}, columns); err != nil {
			return err
		}
	}
	clear(g.unconfirmed)
	return nil
}

// openProgress opens the table that has the topic's offsets.
func (o *Options) openProgress(ctx context.Context) (*delta.Table, error) {
	return o.Run.Runner.Tables.Open(ctx, o.Lake, o.Config.ProgressTable(o.Topic))
}
