package gather

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/memo"
)

// A source table that gets another key begins a new life: its earlier events cannot be matched with the later ones. silver.keys.former
// names the keys of the earlier lives, whose events the table ignores. A snapshot brings their rows back under the new key.
//
// With silver.keys the earlier events are identified by those columns instead. The list then only says which keys are expected, so that a
// further change of the key is noticed.

// keyClass returns the class of a key column's type, as silver.keys.former names it.
func keyClass(k schema.Kind) string {
	switch {
	case k >= schema.Boolean && k <= schema.Decimal:
		return "number"
	case k == schema.String:
		return "text"
	}
	return "other"
}

// isKey reports whether an entry of silver.keys.former stands for the key with these columns. kind returns the type of one of them.
func isKey(entry string, names []string, kind func(i int) schema.Kind) bool {
	columns := len(names)
	if slices.Contains(names, lakeformat.ColShard) {
		columns--
	}
	if entry == config.NoKey {
		return columns == 0
	}

	for part := range strings.SplitSeq(entry, "+") {
		name, class, _ := strings.Cut(part, ":")
		i := slices.IndexFunc(names, func(n string) bool { return strings.EqualFold(n, name) })
		columns--
		if i < 0 || (class != "" && class != keyClass(kind(i))) {
			return false
		}
	}

	return columns == 0
}

func isKeyOfRow(entry string, key connectors.Row) bool {
	if key.IsZero() {
		return entry == config.NoKey
	}
	return isKey(entry, key.Shape.Names, func(i int) schema.Kind { return key.Values[i].Kind })
}

// formerKeys returns the entries of silver.keys.former, without that of the table's own key: only a rebuild changes it.
func (g *Gatherer) formerKeys() []string {
	m := g.Table
	return slices.DeleteFunc(m.Config.FormerKeys(), func(entry string) bool {
		return m.Decided && isKey(entry, m.Keys, func(i int) schema.Kind {
			if k := m.KeyCol(i); k >= 0 {
				return m.Columns.Source[k].Type.Kind
			}
			return schema.String
		})
	})
}

// ofFormerLife reports whether a change has one of the former keys, and is not newer than what its partition has delivered with the present
// one. Otherwise the source has returned to that key, and the change must not vanish.
func (g *Gatherer) ofFormerLife(c *connectors.Change, former []string) bool {
	if (c.Kind != connectors.RowChange && c.Kind != connectors.Tombstone && c.ControlKind != connectors.Description) ||
		!slices.ContainsFunc(former, func(entry string) bool { return isKeyOfRow(entry, c.Key) }) {
		return false
	}

	key := fold.PartKey{Topic: c.Record.Topic, Partition: c.Record.Partition}
	if name := LogName(c); name != g.State.Lineages.First {
		key.Source = name
	}
	p := g.State.Lineages.Parts[key]
	return p == nil || g.Merged || c.Kind == connectors.Tombstone || (c.Position != "" && string(c.Position) < p.MaxPos)
}

// unexpectedKey reports whether a change has a key that is neither a former one nor that of silver.keys.
func (g *Gatherer) unexpectedKey(c *connectors.Change, former []string) bool {
	if c.Kind != connectors.RowChange || c.Key.IsZero() {
		return false
	}
	is := func(entry string) bool { return isKeyOfRow(entry, c.Key) }
	return !is(strings.Join(g.Table.Config.SilverKeys, "+")) && !slices.ContainsFunc(former, is)
}

// newLife returns the command that rebuilds the table without the events of its present key. key is that of the new events, and retyped
// the index of a key column whose type has changed, or -1.
func (g *Gatherer) newLife(key connectors.Row, retyped int) string {
	if len(g.Table.Config.SilverKeys) > 0 {
		return g.rebuildWith(g.withOwnKey(key, retyped), "")
	}
	return g.Table.Rebuild(config.FormerKeysKey, g.withOwnKey(key, retyped))
}

func (g *Gatherer) rebuildWith(former, keys string) string {
	return g.Table.Rebuild(config.FormerKeysKey, former) + " " + notice.Command(g.Table.Config.Settings("silver.keys", keys)...)
}

// withOwnKey returns silver.keys.former with the table's key, and without that of the new events.
func (g *Gatherer) withOwnKey(key connectors.Row, retyped int) string {
	m := g.Table
	var parts []string
	for i, name := range m.Keys {
		if i == retyped {
			name += ":" + keyClass(m.Columns.Source[m.KeyCol(i)].Type.Kind)
		}
		if name != lakeformat.ColShard {
			parts = append(parts, name)
		}
	}

	own := strings.Join(parts, "+")
	if own == "" {
		own = config.NoKey
	}

	// A migration may pass through other keys, and the rebuilt table would adopt the first that is not listed.
	entries := m.Config.FormerKeys()
	for _, refused := range slices.Concat(m.ChosenKey.Former, memo.RefusedKeys.Get(g.State.Findings, "")) {
		if !slices.Contains(entries, refused) {
			entries = append(entries, refused)
		}
	}

	entries = slices.DeleteFunc(entries, func(entry string) bool { return entry == own || isKeyOfRow(entry, key) })
	return strings.Join(append(entries, own), ",")
}

// maxRefusedKeys limits memo.RefusedKeys (D9).
const maxRefusedKeys = 16

// noteRefusedKey remembers that the source has had another key than the table.
func (g *Gatherer) noteRefusedKey(key connectors.Row) {
	var columns []string
	if !key.IsZero() {
		for _, name := range key.Shape.Names {
			columns = append(columns, strings.Clone(name))
		}
	}
	g.StateChanged = memo.NewestKey.Put(&g.State.Findings, "", columns) || g.StateChanged

	refused, entry := memo.RefusedKeys.Get(g.State.Findings, ""), KeyEntry(key)
	if len(refused) < maxRefusedKeys && !slices.Contains(refused, entry) {
		g.StateChanged = memo.RefusedKeys.Put(&g.State.Findings, "", append(slices.Clone(refused), entry)) || g.StateChanged
	}
}

// takeSnapshot is the step before the command of newLife.
const takeSnapshot = "take a snapshot of the table with the source connector (Sluice's own sources do this automatically)"

// awaitSnapshot takes the place of all advice about another key if followsDebezium.
const awaitSnapshot = "While the source table keeps its name, a snapshot resolves this dead letter, so follow only the notice " +
	"snapshot-due. If the table has since been renamed or dropped, none will come, so dismiss the dead letter"

// followsDebezium reports whether the sink replaces the table with a snapshot once its key has changed.
func (g *Gatherer) followsDebezium() bool {
	cfg := g.Table.Config
	hasKeyOfSource := len(cfg.SilverKeys) == 0 && !g.Table.Sharded
	return cfg.Debezium.Follows() && g.snapshots && hasKeyOfSource && Keeps(cfg) == "" && Evolves(cfg) && !g.SeveralSources()
}

// changedKey notes that the key columns of an event differ from the table's, and returns the message for it.
func (g *Gatherer) changedKey(key connectors.Row) string {
	g.noteRefusedKey(key)

	m := g.Table
	has := "the table's key is (" + strings.Join(m.Keys, ", ") + ")"
	if !m.Keyed() {
		has = "the table has none"
	}

	text := fmt.Sprintf("the event's key is (%s), but %s", strings.Join(key.Shape.Names, ", "), has)
	if g.followsDebezium() {
		return text + ". " + awaitSnapshot
	}

	text += ": a changed key definition needs the table to be rebuilt. "
	if !slices.ContainsFunc(key.Shape.Names, func(name string) bool { return !g.allRowsHave(name) }) {
		if g.snapshots && Keeps(m.Config) == "" && g.hasChangedMore() {
			return text + "The migration has changed more than that, so " + takeSnapshot + ", and then run: " + g.newLife(key, -1)
		}
		return text + "Its rows have these columns, so run: " + g.rebuildWith(g.withOwnKey(key, -1), strings.Join(key.Shape.Names, ","))
	}

	return text + "If a key column was only renamed, follow the notice column-renamed. Otherwise these columns may be missing from earlier " +
		"events, so " +
		takeSnapshot + ", and then run: " + g.newLife(key, -1)
}

// hasChangedMore reports whether the source has passed through further keys, or has other columns than the table. A table that begins with
// a snapshot needs no other fix for those.
func (g *Gatherer) hasChangedMore() bool {
	columns := g.Table.Columns
	mayBeNew := func(name string) bool { return g.Table.Snap != nil && !g.allRowsHave(name) }
	hasOtherColumns := func(s Sighting) bool {
		shape := columns.Spell(s.Change.After.Shape)
		return slices.ContainsFunc(columns.Source, func(c evolve.Column) bool {
			i := shape.Index(c.Source)
			if i < 0 { // A column that was only dropped needs no fix, but it may have become one that older rows are missing.
				return c.Source != lakeformat.ColShard && slices.ContainsFunc(shape.Names, mayBeNew)
			}
			return shape.Types != nil && keyClass(shape.Types[i].Kind) != keyClass(c.Type.Kind)
		})
	}

	return len(memo.RefusedKeys.Get(g.State.Findings, "")) > 1 || slices.ContainsFunc(g.Sightings(), hasOtherColumns)
}

// allRowsHave reports whether a column is part of the key, or the statistics of the table's files show that it is never NULL.
func (g *Gatherer) allRowsHave(source string) bool {
	m := g.Table
	if slices.Contains(m.Keys, source) {
		return true
	}
	if m.Snap == nil {
		return false
	}

	fields := m.Snap.Schema().Fields
	i := slices.IndexFunc(fields, func(f schema.Field) bool { return columnar.SourceName(&f) == source })
	if i < 0 {
		return false
	}

	name := delta.PhysicalName(&fields[i])
	for f := range m.Snap.Files() {
		var stats struct {
			NullCount map[string]json.RawMessage `json:"nullCount"`
		}
		if json.Unmarshal([]byte(f.Stats), &stats) != nil || string(stats.NullCount[name]) != "0" {
			return false
		}
	}

	return true
}
