package gather

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table/known"
)

// This file words the dead letters of keys that their columns cannot hold.

// mayHaveSnapshots reports whether the source of a change is a database that can send all of its rows again.
func mayHaveSnapshots(c *connectors.Change) bool {
	s := c.Source
	namesDatabase := s != nil && (s.DB != "" || s.Schema != "")
	return c.Position != "" || c.Snapshot != connectors.NotSnapshot || namesDatabase || cdc.Relational(s) || cdc.FromMongoDB(c)
}

// retypedKey returns the reason for refusing v as the value of the i-th key column. A database may have converted its keys to any values,
// so only a snapshot brings its rows back. The rows of other producers exist only in bronze, and keep their keys as text.
func (g *Gatherer) retypedKey(key connectors.Row, i int, v connectors.Value) string {
	col := &g.Table.Columns.Source[g.Table.KeyCol(i)]
	text := fmt.Sprintf("key column %q is %s, and the event's value %s does not fit; ", col.Name, col.Type, columnar.AppendJSON(nil, v))
	if g.snapshots {
		g.noteRefusedKey(key)
		if g.followsDebezium() {
			return text + "the source has changed its type. " + awaitSnapshot
		}
		return text + "changing the type of a key column requires a new table: " + takeSnapshot + ", and then run: " + g.newLife(key, i)
	}

	return text + "to store old and new keys as text, run: " + g.rebuildAs(col.Source, "string")
}

// planExclusions adds to the plan of a key what bronze empties of it.
func (g *Gatherer) planExclusions(p *known.KeyPlan) {
	excluded := hiding.NeverStored(g.Table.Config)
	for i, name := range g.Table.Keys {
		if !spelling.Covers(excluded, name) && !spelling.Touches(excluded, name) {
			continue
		}

		isMasked := spelling.Covers(g.Table.Lists().Masked, name) // a mask does not show whether the value had members
		if isMasked || spelling.Covers(excluded, name) {
			p.Bad = g.emptiedKey(name)
			return
		}
		p.WithExcludedMembers = append(p.WithExcludedMembers, i)
	}
}

// mayHaveMembers reports whether a value is nested or JSON, or may have been so. An exclusion of customer.email, which is meant for a
// struct in another table, empties nothing of the key customer if that is 17 or "C-17".
func mayHaveMembers(v *connectors.Value) bool {
	return v.State != connectors.Present || v.Kind >= schema.Array || (v.Kind == schema.String && strings.Contains(v.Str, "{"))
}

// emptiedKey returns the reason for refusing a key of which bronze has emptied a part, so that rows would collide.
func (g *Gatherer) emptiedKey(column string) string {
	return fmt.Sprintf("%s empties key column %q or a part of it, so the row cannot be identified; to use other columns as the key, run: %s",
		config.BronzeExcludeKey, column, g.Table.Rebuild("silver.keys", "COLUMNS"))
}

// beyondCalendar matches the rescued dates that identify a row although no column can hold them.
var beyondCalendar = regexp.MustCompile(`^(-?infinity$|([-+]\d{4,}|\d{5,}|0000)-\d\d-\d\d)`)

// nulledKey returns the reason for refusing a NULL in the i-th key column, which is value at of key, or "". A NULL is refused if it stands
// for a value that does not fit the type in silver.columns.types, or if it is the whole key of such a type.
func (g *Gatherer) nulledKey(key connectors.Row, i, at int) string {
	name := g.Table.Keys[i]
	rescued := slices.IndexFunc(key.Rescued(), func(r connectors.Rescued) bool { return r.Column == at })
	if rescued < 0 && len(g.Table.Keys) > 1 {
		return ""
	}

	entries := g.Table.Config.ColumnTypes()
	k := slices.IndexFunc(entries, func(t smt.ColumnType) bool { return namesColumn(t, name) })
	if k < 0 && rescued >= 0 && key.Shape.Types != nil { // The type may come from an entry that maps a whole type.
		k = slices.IndexFunc(entries, func(t smt.ColumnType) bool { return t.From != "" && t.Type.Equal(key.Shape.Types[at]) })
	}
	if k < 0 {
		return ""
	}

	declared := entries[k].Type
	if rescued < 0 {
		return fmt.Sprintf("key column %q is NULL or empty, so the row cannot be identified", name)
	}

	text := key.Rescued()[rescued].Text
	isTime := declared.Kind >= schema.Date && declared.Kind <= schema.TimestampNTZ
	if isTime && beyondCalendar.MatchString(text) {
		return ""
	}

	wider := "string"
	if _, err := strconv.ParseInt(text, 10, 64); err == nil && declared.Kind >= schema.Byte && declared.Kind < schema.Long {
		wider = "long"
	}
	return fmt.Sprintf("key column %q is %s according to %s, and the event's value %s does not fit; to store the key as %s, run: %s",
		name, declared, smt.TypesKey, columnar.TextJSON(text), wider, g.rebuildAs(name, wider))
}

// namesColumn reports whether an entry of silver.columns.types is about a column, in any source table.
func namesColumn(t smt.ColumnType, column string) bool {
	return strings.EqualFold(t.Column[strings.LastIndexByte(t.Column, '/')+1:], column)
}

// rebuildAs returns the command that rebuilds the table with another type for a column. It keeps the other declared types.
func (g *Gatherer) rebuildAs(column, typ string) string {
	return g.Table.Rebuild(smt.TypesKey, admin.OtherTypes+column+":"+typ)
}
