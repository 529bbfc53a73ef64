package restorepoint

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/tableio"
)

// Topic is a topic of a sink.
type Topic struct {
	Name string
	// Config is the result of parsing Props, the properties of the connector.
	Config *config.Sink
	Props  map[string]string
	Lake   objstore.Bucket
}

func (t Topic) layout() layout.Topic { return layout.Of(t.Config, t.Name) }

// Status is the state of a topic: what its rows have had, and what is wanted. It is not safe for concurrent use.
type Status struct {
	Topic
	Record
	// Wanted are the settings in the connector's configuration.
	Wanted Settings
	// Log is the offsets table, or nil.
	Log *delta.Table

	isDamaged bool
}

// Read returns the Status of the topic. It never writes.
func (t Topic) Read(ctx context.Context) (*Status, error) {
	s := &Status{Topic: t, Wanted: SettingsOf(t.Props, t.Name)}
	log, err := delta.Open(ctx, t.Lake, t.Config.OffsetsTable(t.Name))
	if lifecycle.IsDamage(err) { // The tasks that need its offsets report that.
		s.isDamaged = !errors.Is(err, delta.ErrNotTable)
		return s, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the former properties of the topic %s: %w", t.Name, err)
	}

	s.Log = log
	s.Record = RecordIn(log.Cached())
	return s, nil
}

// MayBeOnlyCopy reports whether the topic's tables may have rows that bronze cannot restore. Otherwise only a rebuild makes a restore
// point.
func (s *Status) MayBeOnlyCopy() bool {
	own := s.Config.For(s.Name)
	hasSkippedBronze := false
	if s.Log != nil {
		_, hasSkippedBronze = s.Log.Cached().Txn(lakeformat.TxnSwitches)
	}
	return !s.layout().HasRawRecords() || own.BronzeRetention > 0 || own.Raw[config.ContinueKey] != "" || hasSkippedBronze
}

// SetBack returns the properties that the last rebuild has changed, if the configuration is again that from before it. An undo should
// follow then.
func (s *Status) SetBack() []string {
	p := s.Rebuilt
	if p == nil || p.Ended != "" || p.HasExpired(time.Now()) || len(s.Wanted.Differences(p.Former)) > 0 || !s.MayBeOnlyCopy() {
		return nil
	}
	return p.Former.Differences(p.Result)
}

// Edit commits what edit changes in the newest Record. It calls edit again if another node was faster.
func (s *Status) Edit(ctx context.Context, edit func(*Record) error) error {
	if err := s.create(ctx); err != nil {
		return fmt.Errorf("store the properties of the topic %s: %w", s.Name, err)
	}

	stored, err := tableio.Update(ctx, s.Log, func(newest *delta.Snapshot, c *delta.Commit) (bool, error) {
		record := RecordIn(newest)
		before := record.encode()
		if err := edit(&record); err != nil {
			return false, err
		}

		metadata := newest.Metadata.Clone()
		metadata.Configuration[lakeformat.PropRestorePoint] = record.encode()
		c.SetMetadata(metadata)
		c.Rearrange() // so that it does not lose to the commits of offsets
		c.Info(delta.CommitInfo{Operation: "SET TBLPROPERTIES"})
		return metadata.Configuration[lakeformat.PropRestorePoint] != before, nil
	})
	if err != nil {
		return fmt.Errorf("store the properties of the topic %s: %w", s.Name, err)
	}

	s.Record = RecordIn(stored)
	return nil
}

// create makes sure that the offsets table exists.
func (s *Status) create(ctx context.Context) (err error) {
	if s.Log != nil {
		return nil
	}

	first := Record{Settings: s.Wanted}
	first.Know(s.Config.For(s.Name))
	options, path := bronze.OffsetsTableOptions(s.Name), s.Config.OffsetsTable(s.Name)
	options.Configuration[lakeformat.PropRestorePoint] = first.encode()

	s.Log, err = delta.Create(ctx, s.Lake, path, options)
	if errors.Is(err, delta.ErrTableExists) {
		s.Log, err = delta.Open(ctx, s.Lake, path)
	}
	return err
}

// Settle records which of some tables the unfinished rebuild has replaced, and completes it with the last one. Anybody may call it, since
// the tables themselves show the answer.
func (s *Status) Settle(ctx context.Context, paths ...string) error {
	if s.Log == nil || len(paths) == 0 {
		return nil
	}

	return s.Edit(ctx, func(r *Record) error {
		if r.Rebuild == nil {
			return nil
		}

		err := layout.ReadAll(ctx, s.Lake, paths, func(path string, table *delta.Snapshot) {
			if waiting, isWaiting := r.Awaits(path); isWaiting && waiting.Identity != IdentityOf(table) {
				delete(r.Rebuild.Waiting, path)
				r.Rebuild.HasReplaced = true
				r.MarkChanged(path)
			}
		})

		if len(r.Rebuild.Waiting) == 0 {
			r.complete(s.Wanted)
		}
		return err
	})
}

// WaitingTables returns the sorted paths of the tables that the unfinished rebuild has yet to replace.
func (r *Record) WaitingTables() []string {
	if r.Rebuild == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(r.Rebuild.Waiting))
}

// complete ends the rebuild, which has given the rows some settings. The next change makes a new restore point.
func (r *Record) complete(result Settings) {
	rebuilt := r.Open
	rebuilt.Rebuild = r.Rebuild
	rebuilt.RebuiltMs = time.Now().UnixMilli()
	rebuilt.Result = result
	rebuilt.follow(r.Rebuilt)
	*r = Record{Settings: result, Known: r.Known, Rebuilt: rebuilt}
}

// maxEarlier limits the chain of Point.Earlier (D9).
const maxEarlier = 8

// follow keeps the restore point of the previous rebuild, which may be nil, if that is still the last rebuild of some table.
func (p *Point) follow(previous *Point) {
	for earlier, depth := previous, 1; earlier != nil; earlier, depth = earlier.Earlier, depth+1 {
		for path, table := range p.Tables {
			if then := earlier.Tables[path]; !table.IsChanged && then != nil && then.IsChanged {
				p.Earlier = previous
			}
		}
		if depth == maxEarlier {
			earlier.Earlier = nil
		}
	}
}
