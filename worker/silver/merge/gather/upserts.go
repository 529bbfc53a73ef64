package gather

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/routed"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// The Iceberg sink ignores tombstone records, so the keys of its topics may be anything. Under its class, a tombstone record deletes a row
// if its key identifies one. Any other raises a notice instead of becoming a dead letter, which could stop the connector.
//
// A tombstone record is a Kafka record without a value. What the table learns about a topic's keys survives restarts as findings in its
// state, which package memo reads and writes.

// KindTombstonesIgnored is the finding, and the notice, that a tombstone record could not delete its row.
const KindTombstonesIgnored = "tombstones-ignored"

// namelessKey is the key column of a table that is identified by the keys of its records, if those are single values.
const namelessKey = "_key"

// hasOneIDColumn reports whether a single value in the key of a tombstone record stands for a column of the rows.
func (g *Gatherer) hasOneIDColumn() bool {
	return g.Table.Config.Upserts() && len(g.Table.Keys) == 1 && g.Table.Keys[0] != namelessKey
}

// singleKey returns the text of a record's key, and reports whether that is a single value that needs no decoding.
func singleKey(r *connectors.Record) (text []byte, ok bool) {
	isEncoded := bytes.ContainsFunc(r.Key, func(c rune) bool { return c < ' ' || c == '{' || c == '\\' || c == utf8.RuneError })
	return bytes.Trim(r.Key, `"`), len(r.Key) > 0 && !isEncoded
}

// compareRecordKey records it if the key of a row's record is a single value other than its ID. A tombstone record with such a key, which
// may be that of a customer in a topic of orders, would delete the wrong row.
func (g *Gatherer) compareRecordKey(c *connectors.Change, row connectors.Row) {
	if !g.hasOneIDColumn() {
		return
	}
	if memo.ComparedKeys.Set(&g.State.Findings, c.Record.Topic) {
		g.StateChanged = true
	}

	text, isSingle := singleKey(c.Record)
	if !isSingle {
		return
	}
	if spelling.Index(g.Table.Lists().Masked, g.Table.Keys[0]) >= 0 {
		mask, _ := g.Table.Config.MaskOf(string(text)) // A mask always has a salt.
		text = []byte(mask)
	}

	id := valueOf(row, g.Table.Keys[0])
	var digits [20]byte
	differs := id.Kind == schema.String && id.Str != string(text)
	if id.Kind >= schema.Byte && id.Kind <= schema.Long {
		differs = !bytes.Equal(strconv.AppendInt(digits[:0], id.Int, 10), text)
	}
	if differs && memo.OtherKeys.Set(&g.State.Findings, c.Record.Topic) {
		g.StateChanged = true
	}
}

// mayBeOtherKey reports whether the key of a tombstone record is a single value that may not be an ID. That is so if the keys of its topic
// have differed from the IDs, or if the topic has only brought rows that were never compared with their keys.
func (g *Gatherer) mayBeOtherKey(r *connectors.Record) bool {
	_, isSingle := singleKey(r)
	if !isSingle || !g.hasOneIDColumn() {
		return false
	}

	keysDiffer := memo.Has(g.State.Findings, memo.OtherKeys, r.Topic)
	areCompared := memo.Has(g.State.Findings, memo.ComparedKeys, r.Topic)
	return keysDiffer || (!areCompared && g.topic(r.Topic).Table != "")
}

// routesByField reports whether a field of each row chooses its tables. A tombstone record then reaches tables that its row never did.
func (g *Gatherer) routesByField() bool {
	return routed.Field(g.Table.Config) != ""
}

// upsertTombstone returns a tombstone record with the key of the row that it deletes, or nil if it deletes none.
func (g *Gatherer) upsertTombstone(c *connectors.Change, p *Partition) *connectors.Change {
	// Debezium sends a tombstone record after each delete event. p.Deletes has the partition's deletes that still expect theirs.
	followsDelete := slices.ContainsFunc(p.Deletes, func(d mergestate.Delete) bool {
		return d.Offset == c.Record.Offset-1 && d.Hash == g.recordKeyHash(c.Record)
	})
	p.Deletes = nil // A later tombstone record belongs to none of them, and the row may have been inserted again by then.

	if g.isUnroutedDelete(c) {
		g.noteSkipped(c)
	} else if followsDelete {
		g.Counts.Duplicates++
		return nil
	}

	// The state has no source table for a topic that has never brought this table a row.
	isOfOtherTable := g.routesByField() && g.State.Topics[p.topic].Table == ""
	if isOfOtherTable || g.Table.Config.SilverDeleteMode == "ignore" {
		return nil
	}

	if g.routesByField() && g.hasSeveralSources(c.Record.Topic) {
		g.reportIgnored(c, routed.SeveralSources, AmbiguousTombstone(c.Record))
		return nil
	}

	if g.routesByField() && g.hasUncountedSources(c.Record.Topic) {
		g.reportIgnored(c, "the source tables of the rows that release 0.6 has merged are unknown until a rebuild", fmt.Sprintf(
			"The record %s has no value, so it should delete a row. None was deleted, because the table has rows whose source table is unknown "+
				"until a rebuild, such as those that release 0.6 has merged.", c.Record.EventID()))
		return nil
	}

	converted := *c
	converted.Key = g.withKeyTypes(c.Key)
	if !g.mayBeOtherKey(c.Record) && g.identifiesRow(converted.Key) {
		return &converted
	}

	g.reportIgnored(c, "the key of its record does not match the ID columns", fmt.Sprintf(
		"The record %s has no value, so it should delete a row, but its key does not match the ID columns (%s). Such "+
			"rows stay in the table.", c.Record.EventID(),
		strings.Join(g.Table.Keys, ", ")))
	return nil
}

// AmbiguousTombstone returns the text of the notice about a tombstone record whose source table is unknown.
func AmbiguousTombstone(r *connectors.Record) string {
	return fmt.Sprintf("The record %s has no value, so it should delete a row, but its topic has several source tables and no delete event "+
		"says which. The row stays until the source sends a delete event that passes the transforms.", r.EventID())
}

// isUnroutedDelete reports whether a tombstone stands for a delete event without a route. Only that has a source under a route field.
func (g *Gatherer) isUnroutedDelete(c *connectors.Change) bool {
	return c.Source != nil && g.routesByField() && g.Table.Config.Upserts()
}

// reportIgnored records the text about the first tombstone record that could not delete its row. A delete event becomes a dead letter.
func (g *Gatherer) reportIgnored(c *connectors.Change, obstacle, text string) {
	if g.isUnroutedDelete(c) {
		g.reject(c, connectors.ClassApply, "%s", routed.RefusedDelete(g.Table.Config, obstacle))
		return
	}

	if _, known := g.State.Findings.Get(KindTombstonesIgnored, ""); !known {
		g.State.Findings.Put(mergestate.Finding{Kind: KindTombstonesIgnored, Text: text})
		g.StateChanged = true
	}
}

// recordKeyHash returns the hash by which a delete and its tombstone record are paired. The key may have the value of a masked column.
func (g *Gatherer) recordKeyHash(r *connectors.Record) fold.Hash {
	if len(g.Table.Lists().Masked) == 0 {
		return fold.Sum(r.Key)
	}
	mask, _ := g.Table.Config.MaskOf(string(r.Key)) // A mask always has a salt.
	return fold.Sum([]byte(mask))
}

// withKeyTypes returns a key whose texts have the types of their columns, as far as they fit.
func (g *Gatherer) withKeyTypes(key connectors.Row) connectors.Row {
	key.Values = slices.Clone(key.Values)
	for i, v := range key.Values {
		column := g.Table.Columns.BySource(key.Shape.Names[i])
		if column < 0 || v.Kind != schema.String {
			continue
		}
		if converted, ok := smt.ConvertExactly(v, g.Table.Columns.Source[column].Type); ok {
			key.Values[i] = converted
		}
	}

	return key
}

// identifiesRow reports whether the key of a tombstone record has the table's key.
func (g *Gatherer) identifiesRow(key connectors.Row) bool {
	if g.routesByField() && len(key.Values) != len(g.Table.Keys) {
		return false // its other fields may say that it belongs to another table
	}

	for i, name := range g.Table.Keys {
		column := g.Table.KeyCol(i)
		isUnreadable := key.Get(name).Kind == schema.Binary && column >= 0 && g.Table.Columns.Source[column].Type.Kind != schema.Binary
		if isUnreadable {
			return false
		}
	}

	_, why := g.KeyHash(key)
	return why == ""
}

// noteSkipped remembers the source table of a change that the table does not get. It also remembers a delete, so that its tombstone record
// deletes nothing.
func (g *Gatherer) noteSkipped(c *connectors.Change) {
	if hasOrigin(c) && g.routesByField() {
		g.putOrigin(memo.SkippedOrigin, c)
	}
	if c.Op == connectors.Delete {
		g.rememberDelete(g.partition(c.Record), c, fold.Hash{})
	}
}
