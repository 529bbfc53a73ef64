package gather

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/known"
)

// keyValue converts a key value to its column's type. A string column gets all digits of a number.
func keyValue(key connectors.Row, at int, t schema.Type) (connectors.Value, bool) {
	v := key.Values[at]
	if t.Kind == schema.String && v.State == connectors.Present && v.Kind < schema.String {
		for _, r := range key.Rescued() {
			if r.Column == at {
				return connectors.Text(r.Text), true
			}
		}
	}
	return known.KeyConvert(v, t)
}

// decodedKeyValue is keyValue for a key that may not be decoded yet, because it has no schema and its own event has created the column.
func (g *Gatherer) decodedKeyValue(key connectors.Row, at int, t schema.Type) (connectors.Value, bool) {
	if v, fits := keyValue(key, at, t); fits {
		return v, true
	}
	decoded, _ := g.Table.Columns.Typed(key)
	return keyValue(decoded, at, t)
}

// keyColumn is known.Table.KeyCol with a cache. It keeps only the last answer, which is enough for the usual key of one column.
func (g *Gatherer) keyColumn(i int) int {
	question := keyQuestion{g.Table.Keys[i], g.Table.Columns, g.Table.Columns.Gen}
	if question != g.askedKey {
		g.askedKey, g.keyAt = question, g.Table.KeyCol(i)
	}
	return g.keyAt
}

// keyQuestion is all that the result of keyColumn depends on.
type keyQuestion struct {
	name       string
	columns    *evolve.Columns
	generation int
}

// movesKey reports whether an update changes the columns of silver.keys or ValueToKey. The source's own key is unchanged, so it sends a
// single event.
func (g *Gatherer) movesKey(c *connectors.Change, h fold.Hash) bool {
	mayMove := g.Table.Config.TakesKeyFromRow() || g.showsChosenKey()
	if !mayMove || (c.Op != connectors.Update && !c.Filtered) || c.HasHint() || c.Before.IsZero() || !beforeIsReliable(c, g.Table.Keys) {
		return false
	}

	// After ValueToKey, a transform may have changed only the key, or only the row.
	if len(g.Table.Config.SilverKeys) == 0 && !g.showsChosenKey() {
		if is, hasKey := g.keyHashIn(c.After); !hasKey || is != h {
			return false
		}
	}

	was, hasKey := g.keyHashIn(c.Before)
	return hasKey && was != h
}

// keyHashIn returns the hash of the key that an image has, and reports whether it has one.
func (g *Gatherer) keyHashIn(image connectors.Row) (h fold.Hash, hasKey bool) {
	key := g.keyIn(image)
	if key.IsZero() {
		return h, false
	}

	h, why := g.KeyHash(key)
	return h, why == ""
}

// beforeIsReliable reports whether the before image has real values in the given columns. In a partial image, only values that no source
// uses as placeholders count as real.
func beforeIsReliable(c *connectors.Change, columns []string) bool {
	if c.BeforeQuality != connectors.BeforePartial {
		return c.BeforeQuality == connectors.BeforeFull
	}
	return !slices.ContainsFunc(columns, func(name string) bool {
		v := valueOf(c.Before, name)
		empty := v.Int == 0 && strings.Trim(v.Str, "\x000") == "" && len(v.Kids()) == 0
		return v.State != connectors.Present || empty || v.Str == "AA==" || strings.HasPrefix(v.Str, "1970-01-01T00:00:00")
	})
}

// valueOf returns the value of the column that a name in a setting means.
func valueOf(row connectors.Row, name string) connectors.Value {
	if !row.IsZero() {
		if i := spelling.Index(row.Shape.Names, name); i >= 0 {
			return row.Values[i]
		}
	}
	return connectors.Value{}
}

// splitKeyChange adds a delete for the old key of an update, unless deletes are ignored, and returns the update as the
// second half of the key change.
func (g *Gatherer) splitKeyChange(c *connectors.Change, st fold.Stamp) *connectors.Change {
	from, to := *c, *c
	from.Op, from.After = connectors.Delete, connectors.Row{}
	oldKey := g.keyIn(c.Before)
	if len(g.Table.Config.SilverKeys) == 0 {
		from.Key = oldKey
	}

	if !c.Filtered { // a filtered row has no new key
		from.SetKeyHints(connectors.Row{}, g.keyIn(c.After))
		to.SetKeyHints(oldKey, connectors.Row{})
	}
	if was, _ := g.KeyHash(oldKey); c.Filtered || g.Table.Config.SilverDeleteMode != "ignore" {
		g.add(Event{Change: &from, Stamp: st, Hash: was, Op: connectors.Delete})
	}
	return &to
}
