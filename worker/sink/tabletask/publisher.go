package tabletask

import (
	"context"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/sink/sinktask"
)

// A sink with transactions.source works in rounds, each of which ends at a *mark* between two transactions. This file reports which version
// of a table has exactly the records before some offsets. That is certain only once the table has reached its *floor*, the newest version
// of bronze that an interrupted merge may have read.

// chooseTarget returns the newest version that a step takes from a bronze table. A step ends at the mark of a direct source, so that silver
// gets a version for it although bronze has gone on.
func (input *bronzeInput) chooseTarget() int64 {
	if input.table == nil {
		return input.newest
	}

	input.target = input.table.Cached()
	mark := input.cache.Marked.Load()
	if mark != nil && mark.Metadata.ID == input.identity.id && input.Merged.Load() < mark.Version && mark.Version <= input.newest {
		input.target = mark
		return mark.Version
	}
	return input.newest
}

// mergedSnapshot returns the version of the bronze table that is merged, or nil if it would have to be read from the log.
func (input *bronzeInput) mergedSnapshot() *delta.Snapshot {
	for _, s := range []*delta.Snapshot{input.target, input.table.Cached()} {
		if s != nil && s.Metadata.ID == input.identity.id && s.Version == input.Merged.Load() {
			return s
		}
	}
	return nil
}

// forgetFloors records that the table may have rows from bronze versions beyond its progress. A large merge makes several commits, of which
// only the last moves the progress, so a merge that has failed, here or on a former owner, can leave such rows.
func (run *tableRun) forgetFloors() {
	for _, input := range run.inputs {
		input.hasFloor = false
	}
}

// publisher is the hook by which a table takes part in the rounds of its sink.
type publisher struct {
	versions *sinktask.TableVersions
	foreign  int // the Merger's count of commits by others
}

// afterStep tells the rounds of the sink which records the newest version of the table is made of, if that is known.
func (h *publisher) afterStep(ctx context.Context, tables []*silverTable) error {
	table := tables[0]
	run := table.run
	if foreign := table.merger.Stats().Foreign; foreign != h.foreign {
		h.foreign = foreign
		run.forgetFloors()
	}

	// A version is final if its rows cannot change without further events. Publishing nil says that there is no usable version.
	s, final := table.merger.Final()
	if !final || table.state.Replacing() {
		h.versions.Publish(nil)
		return nil
	}

	offsets, err := run.mergedOffsets(ctx)
	if offsets == nil {
		return err
	}

	m := &sinktask.MergedVersion{Offsets: offsets}
	if s != nil {
		m.Table = consistent.Table{ID: s.Metadata.ID, Version: s.Version}
	}
	h.versions.Publish(m)
	return nil
}

// mergedOffsets returns the offsets before which the table has all records and after which it has none, or nil if there may be none such.
func (run *tableRun) mergedOffsets(ctx context.Context) (barrier.Offsets, error) {
	offsets := barrier.Offsets{}
	for _, topic := range run.env.Task.Topics {
		offsets[topic] = nil
	}

	for _, input := range run.inputs {
		if input.table == nil {
			continue
		}

		if !input.hasFloor {
			s, err := input.table.Snapshot(ctx)
			if err != nil {
				return nil, err
			}
			input.floor = s.Version
			input.hasFloor = true
		}

		s := input.mergedSnapshot()
		if s == nil || s.Version < input.floor || input.backlog != nil {
			return nil, nil
		}
		for topic := range offsets {
			if input.topic == topic || (input.topic == "" && run.cfg.BronzeTable(topic) == input.path) {
				offsets[topic] = bronze.KafkaOffsets(s, run.cfg.Name, topic)
			}
		}
	}

	return offsets, nil
}

// roundPoll returns how often the task asks the lake for new versions of bronze because of the rounds of its sink. ok is false if they make
// no difference. Bronze gets rows only after the limits have moved, but then the other tables wait for this one.
func (run *tableRun) roundPoll() (every time.Duration, ok bool) {
	if run.rounds == nil || run.env.Runner.Paces.IsSoleWriter(run.cfg.Name, run.env.Task.Topics) {
		return 0, false
	}
	return run.rounds.Poll(run.cfg.TransactionsWait)
}
