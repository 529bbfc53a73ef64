package correction

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// Each row names the record that it was made from. A record *vanishes* if only the old table has a row of it, and *returns* if only the
// replacement has one although the old table has applied it too. Both need an explanation.

// Applied returns a function that reports whether the table has applied a record.
func (t Table) Applied(letters *deadletter.Letters) func(apitypes.RecordPlace) bool {
	merged, ends := progress.Of(t.Snapshot, ""), map[fold.PartKey]int64{}
	return func(p apitypes.RecordPlace) bool {
		partition := fold.PartKey{Topic: p.Topic, Partition: p.Partition}
		if _, isKnown := ends[partition]; !isKnown {
			key := progress.OffsetKey(t.Config.BronzeTable(p.Topic), p.Topic, p.Partition)
			passed, _ := progress.PassedKey(key) // One of many tables stores its offsets under this key.
			ends[partition] = max(merged.At(key), merged.At(passed))
		}
		return p.Offset < ends[partition] && (!letters.All.Has(p) || letters.Resolved.Has(p))
	}
}

// NewDeadLetter returns the fault of a replacement that fails on a record which its table has applied.
func NewDeadLetter(place apitypes.RecordPlace) string {
	return fmt.Sprintf("the record %s, which it has applied, would become a dead letter", place)
}

// Comparison compares a table with the complete replacement that a correction has made.
type Comparison struct {
	Old         Table
	Correction  *rebuildlog.Correction
	Replacement *delta.Snapshot
	Letters     *deadletter.Letters
	Decoder     func(*config.Sink) (connectors.Decoder, error)
	// Moved is called whenever the comparison has advanced.
	Moved func()

	vanished, returned difference
	// changed has the keys of the changes that only the replacement has applied. isEmptied reports whether one may have deleted any row.
	changed   roaring.Bitmap
	isEmptied bool
	omissions omissions
	// failed is a vanishing record that cannot be decoded, or nil.
	failed *apitypes.RecordPlace
}

// difference has the records that vanish, or those that return.
type difference struct {
	records deadletter.Set
	keys    roaring.Bitmap
	// changes has those of the records, up to maxCompared (D9).
	changes []change
}

const maxCompared = 1 << 20

type change struct {
	place apitypes.RecordPlace
	key   uint32
	// mayBeFiltered is also true for a delete, whose row a filter may have removed before it became a soft-deleted one.
	mayBeFiltered bool
}

// Fault returns a clause that says why the replacement must not take the table's place, or "".
func (c *Comparison) Fault(ctx context.Context) (string, error) {
	if isEdited, err := silver.WasEdited(ctx, c.Old.Snapshot, c.Old.State); isEdited {
		return wasEdited, nil
	} else if err != nil {
		return "", err
	}
	if c.changesDocumentID() {
		return "the column _id would get another form", nil
	}

	keys := Table{Snapshot: c.Replacement}.keys()
	for _, column := range c.Correction.Key.Columns {
		if !slices.Contains(keys, column) {
			return "its earlier events lack the key column " + column, nil
		}
	}

	if err := c.findDifferences(ctx); err != nil {
		return "", err
	}
	if c.failed != nil {
		return NewDeadLetter(*c.failed), nil
	}

	if count := c.omissions.lacking.GetCardinality(); count > 0 {
		return fmt.Sprintf("%d rows would lose large values that the source has omitted since the filter last rejected them", count), nil
	}

	// Without a key, the changes that were merged with new steps or with schemas have missed the rows from before.
	recipe, _ := rebuildlog.Of(c.Old.Snapshot).Recipe()
	hasMissedRows := len(c.Old.keys()) == 0 && (len(recipe.Changed) > 0 || strings.HasPrefix(c.Correction.Decision, forSchemas))

	vanished := c.vanished.unexplained(func(ch change) bool {
		isDropped := ch.mayBeFiltered && c.Correction.DropsRows
		return isDropped || hasMissedRows || c.isEmptied || c.changed.Contains(ch.key) || c.returned.keys.Contains(ch.key)
	})
	for place := range vanished.Places() {
		return fmt.Sprintf("%d rows would vanish for another reason, such as that of the record %s", vanished.Len(), place), nil
	}

	returned := c.returned.unexplained(func(ch change) bool { return c.Correction.AdmitsRows || c.vanished.keys.Contains(ch.key) })
	for place := range returned.Places() {
		return fmt.Sprintf("%d deleted or outdated rows would return, such as that of the record %s", returned.Len(), place), nil
	}
	return "", nil
}

func (c *Comparison) changesDocumentID() bool {
	const name = "_id"
	old, next := c.Old.columns(), evolve.New(c.Replacement.Schema(), evolve.Policy{})
	i, k := old.BySource(name), next.BySource(name)
	if i < 0 || k < 0 || slices.Contains(c.Correction.Retyped, name) {
		return false
	}
	return old.Source[i].Form != next.Source[k].Form || !old.Source[i].Type.Equal(next.Source[k].Type)
}

// unexplained returns the records of which no change has an explanation.
func (d *difference) unexplained(isExplained func(change) bool) deadletter.Set {
	all, explained := deadletter.Set{}, deadletter.Set{}
	for _, ch := range d.changes {
		all.Add(ch.place)
		if isExplained(ch) {
			explained.Add(ch.place)
		}
	}
	return all.Without(explained)
}

func (d *difference) add(ch change) {
	d.keys.Add(ch.key)
	if len(d.changes) < maxCompared {
		d.changes = append(d.changes, ch)
	}
}

// findDifferences reads the records that vanish or return, and those that only the replacement has applied. If a filter may
// reject other rows than before, it reads all.
func (c *Comparison) findDifferences(ctx context.Context) error {
	before, _, err := storedrows.Records(ctx, c.Old.Snapshot, c.Moved)
	if err != nil {
		return err
	}
	after, _, err := storedrows.Records(ctx, c.Replacement, c.Moved)
	if err != nil {
		return err
	}

	c.vanished.records = before.Without(after)
	c.returned.records = after.Without(before)
	if c.vanished.records.Len()+c.returned.records.Len() == 0 && !c.Correction.DropsRows {
		return nil
	}

	cfg, replacement := c.Old.Config, c.Replacement.Table()
	keys, err := silver.OpenKeys(ctx, silver.Options{Bucket: replacement.Bucket(), Path: replacement.Path(), Connector: cfg.Name, Config: cfg})
	if err != nil {
		return err
	}

	for _, topic := range c.Old.Topics {
		if err := c.read(ctx, topic, keys); err != nil {
			return fmt.Errorf("compare %s with its replacement: %w", c.Old.Snapshot.Table().Path(), err)
		}
	}
	return nil
}

func (c *Comparison) read(ctx context.Context, topic string, keys *silver.Keys) error {
	cfg, old := c.Old.Config, c.Old.Snapshot.Table()
	records, err := layout.In(ctx, old.Bucket())(cfg.BronzeTable(topic))
	if records == nil {
		return err
	}
	decoder, err := c.Decoder(cfg.For(topic))
	if err != nil {
		return err
	}

	isApplied := c.Old.Applied(c.Letters)
	isWanted := func(partition int32, offset int64) bool {
		c.Moved()
		place := apitypes.RecordPlace{Topic: topic, Partition: partition, Offset: offset}
		return c.Correction.DropsRows || !isApplied(place) || c.vanished.records.Has(place) || c.returned.records.Has(place)
	}

	for found, err := range bronze.Pick(ctx, records, decoder, bronze.PickOptions{Topic: topic, To: math.MaxInt64, Want: isWanted}) {
		if err != nil {
			return err
		}

		// If many tables share bronze, the correction of one may have made dead letters of the records of another.
		for _, letter := range found.Letters {
			if place := deadletter.PlaceOf(letter.Record); c.vanished.records.Has(place) {
				c.failed = &place
			}
		}

		for i := range found.Changes {
			event := &found.Changes[i]
			mayBeOwn := event.Source == nil || event.Kind == connectors.Control || layout.Of(cfg, topic).TableOf(event) == old.Path()
			if mayBeOwn {
				place := deadletter.PlaceOf(event.Record)
				c.add(event, place, keys, isApplied(place))
			}
		}
	}

	return nil
}

// add notes one change. All rows of a table without a key count as having the same one.
func (c *Comparison) add(event *connectors.Change, place apitypes.RecordPlace, keys *silver.Keys, isApplied bool) {
	ch, formerKey := change{place: place, mayBeFiltered: event.Filtered || event.Op == connectors.Delete}, uint32(0)
	isKeyed := len(keys.Columns()) > 0
	if isKeyed && event.Kind != connectors.Control {
		key, former := keys.Of(event)
		ch.key, formerKey = uint32(key.Lo), uint32(former.Lo)
		if c.Correction.DropsRows {
			c.omissions.add(ch.key, event)
		}
	}

	switch {
	case !isApplied && event.Kind != connectors.Control && (isKeyed || event.Op != connectors.Insert):
		c.changed.AddMany([]uint32{ch.key, formerKey})
		c.isEmptied = c.isEmptied || event.Kind == connectors.TruncateTable || event.Snapshot.InitialSnapshot()
	case !isApplied:
	case c.vanished.records.Has(place):
		c.vanished.add(ch)
	case c.returned.records.Has(place):
		c.returned.add(ch)
	}
}
