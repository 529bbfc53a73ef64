// Package dryrun takes a few records through the code of a sink, and reports what becomes of each.
//
// A record passes the guard of erased values, the decoder with its transforms, and a merge. All of them read the real lake, but write to
// memory. A silver table starts without rows, since reading its key index could take minutes, and inherits the real table's holds.
package dryrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/keycopy"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/merge/draft"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/source/pipe"
)

// Options describe a topic of a sink, which does not have to exist.
type Options struct {
	// Config has the settings for the topic.
	Config  *config.Sink
	Topic   kafka.Topic
	Formats *cdc.Registry
	Kafka   *kafka.Client
	Lake    objstore.Bucket
	// Notices are those of the sink, or nil if it is new.
	Notices notice.Reporter
}

// Verdict says what becomes of one record.
type Verdict struct {
	apitypes.ForecastOutcome
	// Record lacks what was erased or must not be stored. It is nil if nothing of it may be shown.
	Record  *connectors.Record
	Changes []connectors.Change
	// Detail is the full reason of a dead letter, which may quote Record.
	Detail string

	isPlain bool // it is a dead letter that cdc.format=append would accept
}

// Result is the result of a dry run.
type Result struct {
	// Verdicts are in the order of the records.
	Verdicts []Verdict
	// Table is the silver table that has received the last row, or nil.
	Table *Table
	// Held has the held columns of all tables.
	Held  []string
	Topic apitypes.TopicForecast
	// MayLoseEvents means that records replace each other, although nothing shows that they are states of a row.
	MayLoseEvents bool
	// Leaks has a warning for each hidden column whose values are in the records' keys.
	Leaks []string
}

// spareBytes limits the buffers that the merges of a run reuse.
const spareBytes = 4 << 20

type rehearsal struct {
	Options
	decoder connectors.Decoder
	bans    *bans.Topic
	guards  map[int32]*bans.Guard
	// waiting has the outcome for the remaining records of each partition that has stopped.
	waiting map[int32]apitypes.ForecastOutcome
	spares  *columnar.Spares
	tables  map[string]*Table
	last    *Table
	// keys raises its notices on leaks.
	keys  *keycopy.Detector
	leaks *notice.List
}

// Run tries some records of a topic. Those of a partition must be in the order of their offsets.
func Run(ctx context.Context, o Options, records []connectors.Record) (result Result, err error) {
	r, err := newRehearsal(o)
	if err != nil {
		return Result{}, err
	}
	defer func() {
		for _, table := range r.tables {
			err = errors.Join(err, table.merger.Close(ctx))
		}
	}()

	for i := range records {
		verdict, err := r.try(ctx, &records[i])
		if err != nil {
			return Result{}, fmt.Errorf("record %s: %w", records[i].EventID(), err)
		}
		result.Verdicts = append(result.Verdicts, verdict)
	}

	if err := r.summarize(ctx, &result); err != nil {
		return Result{}, err
	}

	// A raw record, or a reason that quotes it, would show what the rows hide.
	if r.hidesColumns() {
		for i := range result.Verdicts {
			result.Verdicts[i].Record = nil
			result.Verdicts[i].Detail = ""
		}
	}

	for _, table := range r.tables {
		result.Held = append(result.Held, table.Held...)
	}
	for _, n := range r.leaks.All() {
		result.Leaks = append(result.Leaks, n.Text)
	}

	result.Table = r.last
	return result, nil
}

func newRehearsal(o Options) (*rehearsal, error) {
	decoder, err := sink.Decoder(o.Formats, o.Config)
	if err != nil {
		return nil, err
	}

	guarding := bans.OptionsOf(o.Config, o.Topic.Name, newScratchLake(o.Lake, ""), o.Formats, readOnlyReporter{notice.Or(o.Notices)})
	guarding.Partitions = o.Topic.Partitions
	guarding.IsDirect = pipe.For(o.Kafka, o.Topic) != nil

	plain, err := scrub.New(o.Formats, o.Config)
	if err != nil {
		return nil, err
	}

	leaks := &notice.List{}
	return &rehearsal{
		Options: o,
		keys:    keycopy.New(o.Config, plain, leaks, &keycopy.Samples{}),
		leaks:   leaks,
		decoder: decoder,
		bans:    bans.NewTopic(guarding),
		guards:  map[int32]*bans.Guard{},
		waiting: map[int32]apitypes.ForecastOutcome{},
		spares:  columnar.NewSpares(spareBytes),
		tables:  map[string]*Table{},
	}, nil
}

func (r *rehearsal) hidesColumns() bool {
	for _, table := range r.tables {
		if len(table.Held) > 0 || table.conflict != nil {
			return true
		}
	}
	return hiding.Any(r.Config) || hiding.Reviews(r.Config)
}

// try returns the verdict on the next record of a partition.
func (r *rehearsal) try(ctx context.Context, original *connectors.Record) (Verdict, error) {
	if outcome, waits := r.waiting[original.Partition]; waits {
		return Verdict{ForecastOutcome: outcome}, nil
	}

	record, changes, err := r.admit(ctx, original)
	if poison, ok := connectors.IsPoison(err); ok {
		return r.refuse(record, poison.Letter(record, r.Config.Name)), nil
	}
	if undecided, ok := errors.AsType[*bans.Undecided](err); ok {
		r.waiting[original.Partition] = blocked(undecided.Error())
		return Verdict{ForecastOutcome: r.waiting[original.Partition]}, nil
	}

	switch {
	case err != nil:
		return Verdict{}, err
	case record == nil:
		return Verdict{ForecastOutcome: erased}, nil
	case !r.Config.SilverEnabled: // Its row is the one in bronze.
		return Verdict{ForecastOutcome: becomesRow, Record: record}, nil
	}

	r.keys.Examine(original, record, changes)
	return r.merge(ctx, record, changes)
}

// admit is Guard.Admit, with the requests that a partition task would make for it.
func (r *rehearsal) admit(ctx context.Context, original *connectors.Record) (*connectors.Record, []connectors.Change, error) {
	if r.guards[original.Partition] == nil {
		guard, err := r.bans.NewGuard(ctx, func(rec *connectors.Record) ([]connectors.Change, error) { return r.decoder.Decode(nil, rec) })
		if err != nil {
			return nil, nil, err
		}
		r.guards[original.Partition] = guard
	}

	guard := r.guards[original.Partition]
	original.JoinValue()

	for ctx.Err() == nil {
		record, changes, err := guard.Admit(original)
		if _, isPoison := connectors.IsPoison(err); err == nil || isPoison {
			return record, changes, err
		}

		if missing, ok := errors.AsType[connectors.Awaited](err); ok {
			err = await(ctx, missing)
		}
		if err := guard.Resolve(ctx, err); err != nil {
			return nil, nil, err
		}
	}

	return nil, nil, ctx.Err()
}

// await fetches something that a decoder needs, such as a schema. If that takes too long, the error says what it has waited for.
func await(ctx context.Context, missing connectors.Awaited) error {
	reason := "waiting for its schema"
	if err := missing.Await(ctx, func(what string) { reason = cmp.Or(what, reason) }); err != nil {
		return fmt.Errorf("%s: %w", reason, err)
	}
	return nil
}

func (r *rehearsal) refuse(record *connectors.Record, dead connectors.DeadLetter) Verdict {
	verdict := Verdict{
		ForecastOutcome: refusal(r.Config, r.Topic.Name, dead),
		Record:          record,
		isPlain:         apitypes.IsPlainRecordReason(dead.Reason),
	}
	if !verdict.isPlain { // The outcome says more than that reason.
		verdict.Detail = dead.Reason
	}
	return verdict
}

// splitIfNeeded gives each source table its own silver table from now on, if the topic's task would do that for some changes.
func (r *rehearsal) splitIfNeeded(ctx context.Context, changes []connectors.Change) error {
	if len(r.tables) > 0 || !slices.ContainsFunc(changes, func(c connectors.Change) bool { return r.Config.NeedsSplit(&c) }) {
		return nil
	}

	existing, err := layout.In(ctx, r.Lake)(r.Config.SilverTable(r.Topic.Name))
	if err != nil {
		return err
	}
	if !silver.IsBlank(existing) {
		return nil
	}

	split, err := r.Config.Split(r.Topic.Name)
	if err != nil {
		return err
	}
	r.Config = split.For(r.Topic.Name)
	return nil
}

// merge merges the changes of one record into their tables. The record becomes a row if any of them does.
func (r *rehearsal) merge(ctx context.Context, record *connectors.Record, changes []connectors.Change) (Verdict, error) {
	if err := r.splitIfNeeded(ctx, changes); err != nil {
		return Verdict{}, err
	}

	topic := layout.Of(r.Config, r.Topic.Name)
	verdict := Verdict{ForecastOutcome: skipped("they contain no event"), Record: record, Changes: changes}
	byTable := map[string][]connectors.Change{}

	for i := range changes {
		change := &changes[i]
		switch {
		case topic.HasManyTables() && (change.Kind == connectors.Control || change.Kind == connectors.Tombstone):
			verdict.ForecastOutcome = outcomeOf(r.Config, change, silver.Result{})
		case topic.HasManyTables() && change.Source == nil:
			reason := "silver.path is " + topic.Path() + ", but the event contains no table name"
			return r.refuse(record, connectors.DeadLetter{Class: connectors.ClassIncomplete, Reason: reason}), nil
		default:
			path := topic.TableOf(change)
			byTable[path] = append(byTable[path], *change)
		}
	}

	for _, path := range slices.Sorted(maps.Keys(byTable)) {
		table, err := r.table(ctx, path)
		if err != nil {
			return Verdict{}, err
		}

		rowsBefore := table.rows()
		merged, err := table.merge(ctx, byTable[path])
		if conflict, ok := errors.AsType[*gather.Conflict](err); ok {
			return Verdict{ForecastOutcome: blockedBy(conflict)}, nil
		}
		if errors.Is(err, draft.ErrPartition) {
			return Verdict{ForecastOutcome: blocked("silver.partition.by does not fit their columns"), Changes: changes}, nil
		}
		if err != nil {
			return Verdict{}, err
		}
		if dead, isRefused := table.letters[record.EventID()]; isRefused {
			return r.refuse(record, dead), nil
		}

		for i := range byTable[path] {
			outcome := outcomeOf(r.Config, &byTable[path][i], merged)
			if outcome == becomesRow {
				r.last = table
			}
			if outcome == becomesRow && rowsBefore > 0 && table.rows() <= rowsBefore {
				outcome = updates
			}
			if outcome == deletes {
				outcome = deletion(table.rows() - rowsBefore)
			}

			if verdict.ForecastOutcome != becomesRow {
				verdict.ForecastOutcome = outcome
			}
		}
	}

	return verdict, nil
}
