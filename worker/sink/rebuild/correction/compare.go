package correction

import (
	"cmp"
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
	"sluice.io/sluice/worker/silver/checks"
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

	// Next is set with a fault if another attempt can avoid that.
	Next *rebuildlog.Correction

	keys *silver.Keys
	// before and after have the records of which the table and its replacement have rows.
	before, after      deadletter.Set
	vanished, returned difference
	// changed has the keys of the changes that only the replacement has applied to their rows. isEmptied reports whether one may have deleted
	// any row.
	changed   roaring.Bitmap
	isEmptied bool
	omissions omissions
	// failed is a vanishing record that cannot be decoded, or nil.
	failed *apitypes.RecordPlace
}

// difference has the records that vanish, or those that return.
type difference struct {
	keys roaring.Bitmap
	// open has up to maxCompared of them that await an explanation (D9). Any more count as unexplained.
	open    []change
	surplus int
}

const maxCompared = 1 << 20

type change struct {
	place apitypes.RecordPlace
	key   uint32
}

func (d *difference) add(ch change, isExplained bool) {
	d.keys.Add(ch.key)
	switch {
	case isExplained:
	case len(d.open) < maxCompared:
		d.open = append(d.open, ch)
	default:
		d.surplus++
	}
}

func (d *difference) explain(isExplained func(key uint32) bool) {
	d.open = slices.DeleteFunc(d.open, func(ch change) bool { return isExplained(ch.key) })
}

// fault returns a clause that begins with the number of unexplained rows, or "".
func (d *difference) fault(text string) string {
	switch {
	case len(d.open) > 0:
		return fmt.Sprintf("%d %s, such as that of the record %s", len(d.open)+d.surplus, text, d.open[0].place)
	case d.surplus > 0:
		return "too many of its rows would change to compare them"
	}
	return ""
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

	c.returned.explain(c.vanished.keys.Contains)
	c.vanished.explain(func(key uint32) bool { return c.isEmptied || c.changed.Contains(key) || c.returned.keys.Contains(key) })

	recipe, _ := rebuildlog.Of(c.Old.Snapshot).Recipe()
	switch hadKey := len(c.Old.keys()) > 0; {
	case !hadKey && len(keys) > 0:
		if err := c.explainDuplicates(ctx); err != nil {
			return "", err
		}
	case !hadKey && (len(recipe.Changed) > 0 || strings.HasPrefix(c.Correction.Decision, forSchemas)):
		// The changes that were merged with new steps or with schemas have missed the rows from before.
		c.vanished = difference{}
	}

	return cmp.Or(c.vanished.fault("rows would vanish for another reason"), c.returned.fault("deleted or outdated rows would return")), nil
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

// findDifferences reads the records that vanish or return, and those that only the replacement has applied. If a filter may reject other
// rows than before, or the key is decoded, it reads all.
func (c *Comparison) findDifferences(ctx context.Context) (err error) {
	c.before, _, err = storedrows.Records(ctx, c.Old.Snapshot, c.Moved)
	if err != nil {
		return err
	}

	c.after, _, err = storedrows.Records(ctx, c.Replacement, c.Moved)
	if err != nil {
		return err
	}
	if c.before.Without(c.after).Len()+c.after.Without(c.before).Len() == 0 && !c.Correction.DropsRows {
		return nil
	}

	cfg, table := c.Old.Config, c.Replacement.Table()
	c.keys, err = silver.OpenKeys(ctx, silver.Options{Bucket: table.Bucket(), Path: table.Path(), Connector: cfg.Name, Config: cfg})
	if err != nil {
		return err
	}

	isApplied, decodesKey := c.Old.Applied(c.Letters), c.Old.hasEncodedKey()
	isWanted := func(place apitypes.RecordPlace) bool {
		return c.Correction.DropsRows || decodesKey || !isApplied(place) || c.before.Has(place) != c.after.Has(place)
	}

	return c.read(ctx, isWanted, func(event *connectors.Change, ch change, formerKey uint32) {
		isKeyed := len(c.keys.Columns()) > 0
		if c.Correction.DropsRows && isKeyed && event.Kind != connectors.Control {
			c.omissions.add(ch.key, event)
		}

		// The old table has taken a decoded key for another row than the encoded one.
		hasMissedRow := !isApplied(ch.place) || (decodesKey && hasSchema(event))
		if hasMissedRow && event.Kind != connectors.Control && (isKeyed || event.Op != connectors.Insert) {
			c.changed.AddMany([]uint32{ch.key, formerKey})
		}

		switch {
		case !isApplied(ch.place):
			c.isEmptied = c.isEmptied || event.Kind == connectors.TruncateTable ||
				(event.Snapshot.InitialSnapshot() && isKeyed && event.Kind != connectors.Control)
		case c.before.Has(ch.place) && !c.after.Has(ch.place):
			// A filter may have removed the row of a delete before it became a soft-deleted one.
			c.vanished.add(ch, c.Correction.DropsRows && (event.Filtered || event.Op == connectors.Delete))
		case c.after.Has(ch.place) && !c.before.Has(ch.place):
			c.returned.add(ch, c.Correction.AdmitsRows)
		}
	})
}

// hasEncodedKey reports whether a column that identifies the table's rows has both encoded and decoded values.
func (t Table) hasEncodedKey() bool {
	isKey := func(column string) bool { return len(t.keys()) == 0 || slices.Contains(t.keys(), column) }
	return slices.ContainsFunc(checks.NewlyDeclared(t.State.Findings), isKey)
}

func hasSchema(c *connectors.Change) bool {
	isTyped := func(r connectors.Row) bool { return !r.IsZero() && r.Shape.Types != nil }
	return isTyped(c.After) || isTyped(c.Before)
}

// visitor gets a change with its key in the replacement, and with its former key if it moves the row. Without a key, both are 0.
type visitor func(event *connectors.Change, ch change, formerKey uint32)

// read visits the table's changes in some records of bronze.
func (c *Comparison) read(ctx context.Context, isWanted func(apitypes.RecordPlace) bool, visit visitor) error {
	for _, topic := range c.Old.Topics {
		want := func(partition int32, offset int64) bool {
			c.Moved()
			return isWanted(apitypes.RecordPlace{Topic: topic, Partition: partition, Offset: offset})
		}

		if err := c.readTopic(ctx, bronze.PickOptions{Topic: topic, To: math.MaxInt64, Want: want}, visit); err != nil {
			return fmt.Errorf("compare %s with its replacement: %w", c.Old.Snapshot.Table().Path(), err)
		}
	}

	return nil
}

func (c *Comparison) readTopic(ctx context.Context, o bronze.PickOptions, visit visitor) error {
	cfg, old := c.Old.Config, c.Old.Snapshot.Table()
	records, err := layout.In(ctx, old.Bucket())(cfg.BronzeTable(o.Topic))
	if records == nil {
		return err
	}
	decoder, err := c.Decoder(cfg.For(o.Topic))
	if err != nil {
		return err
	}

	for found, err := range bronze.Pick(ctx, records, decoder, o) {
		if err != nil {
			return err
		}

		// If many tables share bronze, the correction of one may have made dead letters of the records of another.
		for _, letter := range found.Letters {
			if place := deadletter.PlaceOf(letter.Record); c.before.Has(place) && !c.after.Has(place) {
				c.failed = &place
			}
		}

		for i := range found.Changes {
			event := &found.Changes[i]
			if event.Source != nil && event.Kind != connectors.Control && layout.Of(cfg, o.Topic).TableOf(event) != old.Path() {
				continue
			}

			var key, former fold.Hash
			if len(c.keys.Columns()) > 0 && event.Kind != connectors.Control {
				key, former = c.keys.Of(event)
			}
			visit(event, change{deadletter.PlaceOf(event.Record), uint32(key.Lo)}, uint32(former.Lo))
		}
	}

	return nil
}
