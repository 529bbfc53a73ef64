package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/worker"
)

// A slot's default name depends only on the database, so the same command in another directory finds the slot of another mirror. Reading
// or dropping it would take changes from that mirror for good. A mirror saves its source in the lake before the source creates its slot, so
// it recognizes its own slot even if it was killed right after that.

// FindSlots notes which databases already have the slot of their source. It follows their checks. dropping means that Drop comes next.
func (m *Mirror) FindSlots(ctx context.Context, dropping bool) (err error) {
	for _, d := range m.Databases {
		if d.Blocked() && !dropping {
			continue
		}

		source, _ := d.Checked()
		d.hasSlot, err = database.HasSlot(ctx, source)
		if err != nil && !d.Blocked() { // Otherwise dropping fails for the same reason.
			return fmt.Errorf("%s%w", m.label(d.name()), err)
		}
	}

	return nil
}

// checkSlotsOwn returns an error if a database has a slot that the mirror has not recorded, and that slot.name does not name. A start may
// follow its database to another address, but dropping requires the recorded one. The caller must have locked the data directory.
func (m *Mirror) checkSlotsOwn(ctx context.Context, dropping bool) error {
	for _, d := range m.Databases {
		given := sourceConfig(d.Source.Config)
		if !d.hasSlot || given["slot.name"] != "" {
			continue
		}

		recorded, err := m.recordedSource(ctx, d)
		if recorded != nil && (!dropping || recorded.database() == given.database()) {
			continue
		}
		if err != nil {
			return err
		}
		if err := d.checkSlotFree(); err != nil && !dropping {
			return err
		}

		source, _ := d.Checked()
		return fmt.Errorf("the replication slot %s in %s is not recorded in the lake %s, so it may belong to another mirror: run the command "+
			"in that mirror's directory, or with its --data and --lake-url. For a second mirror, %s. If nothing needs the slot's changes, "+
			"add slot.name=%[1]s", sourceConfig(source).slot(), given.database(), m.shownLake(), d.howToRename())
	}

	return nil
}

// recordedSource returns the source with which the mirror has used a database's slot, or nil if it has not, or has dropped the slot since.
// If the lake cannot be read, it returns the error together with what the Raft log has.
func (m *Mirror) recordedSource(ctx context.Context, d *Database) (sourceConfig, error) {
	saved, _, lakeErr := m.stateInLake(ctx)
	if c := saved.Connector(d.name()); c != nil {
		if c.SlotDropped {
			return nil, nil
		}
		return c.Config, nil
	}

	// The first mirrors saved no connectors in the lake, and a damaged record may have been deleted.
	inNode, err := m.connectorsInNode()
	if i := slices.IndexFunc(inNode, func(c cluster.Connector) bool { return c.Name == d.name() }); i >= 0 {
		return inNode[i].Config, lakeErr
	}
	if err := errors.Join(lakeErr, err); err != nil {
		return nil, err
	}
	if m.lacksLake() {
		return nil, nil
	}

	lake, err := stores.Open(ctx, m.Settings.LakeURL)
	if err != nil {
		return nil, err
	}
	defer lake.Close()

	if hasProgress, err := worker.HasDirectProgress(ctx, lake, d.name()); !hasProgress {
		return nil, err
	}
	return d.Source.Config, nil
}

// noteDropped records in the lake that a source's slot is gone, so that the mirror does not take a later slot of that name for its own.
func (m *Mirror) noteDropped(ctx context.Context, dropped sourceConfig) error {
	saved, _, _ := m.stateInLake(ctx) // Drop has reported a lake that cannot be read.
	c := saved.Connector(dropped["name"])
	if c == nil || dropped.slot() == "" || !dropped.same(c.Restored(nil).Named().Config) {
		return nil
	}

	lake, err := stores.Open(ctx, m.Settings.LakeURL)
	if err != nil {
		return err
	}
	defer lake.Close()

	c.SlotDropped = true
	return mirrorstate.Save(ctx, lake, m.Name, *saved)
}
