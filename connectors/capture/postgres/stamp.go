package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// stamp is what shows that a table's rows have changed without events. It is stored as Entry.Stamp, so members are only added. A member
// that an earlier release has not stored is zero, and is not compared.
type stamp struct {
	Table uint32 `json:"t"`
	// Published is a hash of the publication's entries for the table, or empty while it lacks one.
	Published string `json:"m,omitempty"`
	// Options is the version of the publication, whose options may have left operations out for a while.
	Options uint32 `json:"o,omitempty"`
	File    uint32 `json:"f,omitempty"`
	Dropped bool   `json:"d,omitempty"`
	Keyless bool   `json:"k,omitempty"`
	// Highest is the number of the last column, captured or not.
	Highest int           `json:"h"`
	Columns []columnStamp `json:"c"`
	Leaves  []leafStamp   `json:"p,omitempty"`
	// Named is relation.Named.
	Named uint32 `json:"n,omitempty"`
	// Conflict is the last thing that the log has shown in this session and the catalog has not.
	Conflict conflictStamp `json:"x,omitzero"`
	// Zone is the time zone of the database. Another one changes no row, but makes the source describe the table again.
	Zone string `json:"z,omitempty"`
	// Drops is relation.Dropped. Former has the names of columns that are gone, whose values the lake may still have. Traced means that it
	// has all of them. Only Remember knows that, since the catalog keeps no name of a dropped column.
	Drops  int      `json:"e,omitempty"`
	Former []string `json:"r,omitempty"`
	Traced bool     `json:"a,omitempty"`
}

func (s *stamp) has(c columnStamp) bool {
	return slices.ContainsFunc(s.Columns, func(o columnStamp) bool { return o.Number == c.Number })
}

type columnStamp struct {
	Number  int    `json:"i"`
	Name    string `json:"n"`
	Type    string `json:"t"`
	Version uint32 `json:"v"`
	Filled  bool   `json:"f,omitempty"`
	// Labels has a hash for each label of an enum, the oldest first.
	Labels string `json:"l,omitempty"`
}

type leafStamp struct {
	OID  uint32 `json:"o"`
	File uint32 `json:"f"`
	// Brought means that the partition may have had rows when it was attached.
	Brought bool `json:"b,omitempty"`
	// Links is attachment.links.
	Links string `json:"l,omitempty"`
}

func hash(values ...any) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Appendln(nil, values...)))
}

func (c *catalogue) stamp(t *table, wasEmpty map[attachment]bool, conflict conflictStamp, shown []string) string {
	s := stamp{Table: t.OID, File: t.File, Dropped: t.Dropped > 0, Keyless: len(t.key()) == 0, Named: t.Named, Conflict: conflict}
	s.Drops = t.Dropped
	s.Former = slices.DeleteFunc(shown, func(name string) bool { return t.column(name) != nil })
	s.Zone = c.zone
	if n := len(t.Columns); n > 0 {
		s.Highest = t.Columns[n-1].Number
	}

	if len(c.unpublished(t)) == 0 {
		var entries []uint32
		for _, r := range t.units() {
			entries = append(entries, c.membership(r).OID)
		}
		s.Published, s.Options = hash(slices.Compact(entries)), c.publication.Version
	}

	for _, a := range c.logged(t) {
		if !c.options.Columns.Matches(t.id().String() + "." + a.Name) {
			continue
		}
		if a.Type == oidVarchar { // another length leaves the values as they are, or rewrites the table
			a.Type, a.Modifier = oidText, -1
		}
		if a.Dimensions > 1 { // it is sent as text
			a.Members = "dimensions"
		}

		column := columnStamp{Number: a.Number, Name: a.Name, Type: hash(a.Type, a.Modifier, a.Members), Version: a.Version}
		column.Filled = slices.ContainsFunc(t.leaves, func(r *relation) bool { b := r.column(a.Name); return b != nil && b.Filled })
		for _, label := range a.Labels {
			column.Labels += hash(label)[:6]
		}
		s.Columns = append(s.Columns, column)
	}

	if t.Kind == "p" {
		for _, r := range t.leaves {
			a := t.attachment(r)
			s.Leaves = append(s.Leaves, leafStamp{OID: r.OID, File: r.File, Brought: t.attached(r) && !wasEmpty[a], Links: a.links})
		}
	}
	text, _ := json.Marshal(s) // numbers and texts cannot fail
	return string(text)
}

// ancestry returns a leaf and the partitions above it, without the table itself.
func (t *table) ancestry(r *relation) []*relation {
	chain := []*relation{r}
	for {
		i, found := slices.BinarySearchFunc(t.partitions, r.Parent, func(p *relation, oid uint32) int { return cmp.Compare(p.OID, oid) })
		if !found {
			return chain
		}
		r = t.partitions[i]
		chain = append(chain, r)
	}
}

// attached reports whether a leaf came into the table by ATTACH PARTITION, by itself or with its parent.
func (t *table) attached(r *relation) bool {
	return slices.ContainsFunc(t.ancestry(r), func(p *relation) bool { return p.Attached })
}

// attachment identifies one stay of a leaf in its table. It is another after the leaf or a partition above it was detached.
type attachment struct {
	oid   uint32
	links string
}

func (t *table) attachment(r *relation) attachment {
	var links []uint32
	for _, p := range t.ancestry(r) {
		links = append(links, p.Linked)
	}
	return attachment{r.OID, hash(links)}
}

// measureAttached notes which of the attached partitions that it has not seen before are empty. One that is locked counts as filled.
func (d *database) measureAttached(ctx context.Context, cat *catalogue) error {
	wasEmpty := map[attachment]bool{}
	fresh := map[uint32]attachment{}
	for _, t := range cat.tables {
		for _, r := range t.leaves {
			if t.Kind != "p" || !t.attached(r) {
				continue
			}
			a := t.attachment(r)
			empty, seen := d.wasEmpty[a]
			wasEmpty[a] = empty
			if !seen {
				fresh[r.OID] = a
			}
		}
	}

	d.wasEmpty = wasEmpty
	if len(fresh) == 0 {
		return nil
	}

	empty, err := query[struct{ OID uint32 }](ctx, d.conn, "SELECT oid::int8 FROM unnest(%s) oid WHERE pg_relation_size(oid) = 0",
		oidArray(slices.Sorted(maps.Keys(fresh))))
	if hasCode(err, codeLockNotObtained) {
		return nil
	}
	for _, r := range empty {
		d.wasEmpty[fresh[r.OID]] = true
	}
	return err
}

func (d *database) Changed(old, now string) string {
	var a, b stamp
	if json.Unmarshal([]byte(old), &a) != nil || json.Unmarshal([]byte(now), &b) != nil {
		return "its stored description cannot be read"
	}
	if a.Table != b.Table {
		return "another table has taken its name"
	}
	if why := changedLeaves(a.Leaves, b.Leaves); why != "" {
		return why
	}

	if a.Named != 0 && a.Named != b.Named {
		return "it had another name or schema for a time, or has another owner"
	}
	if a.Published != "" && a.Published != b.Published {
		return "it was not in the publication all the time"
	}
	if a.Options != 0 && a.Options != b.Options {
		return "the publication was altered"
	}

	for _, c := range slices.Backward(b.Columns) { // a new column is the likeliest cause of a rewrite
		if why := changedColumn(&a, &b, c); why != "" {
			return "column " + c.Name + " " + why
		}
	}

	if names := alteredColumns(&a, &b); len(names) > 0 {
		return "column " + strings.Join(names, " or ") + " was altered, and the table was rewritten"
	}
	for _, c := range a.Columns { // without a key, all values identify a row
		if b.Keyless && !b.has(c) {
			return "column " + c.Name + " was dropped, and it has no key"
		}
	}

	if a.Conflict != b.Conflict {
		return b.Conflict.Reason
	}
	return ""
}

var _ capture.Rememberer = (*database)(nil)

// Remember implements capture.Rememberer.
func (d *database) Remember(old, now string) string {
	var a, b stamp
	if json.Unmarshal([]byte(cmp.Or(old, "{}")), &a) != nil || json.Unmarshal([]byte(now), &b) != nil {
		return now
	}

	b.Former = append(b.Former, a.Former...)
	for _, c := range a.Columns {
		if !b.has(c) {
			b.Former = append(b.Former, c.Name)
		}
	}
	b.Former = slices.Compact(slices.Sorted(slices.Values(b.Former)))

	// If a column is added while names are unknown, the table is copied, which removes their values.
	isAdded := func(c columnStamp) bool { return !a.has(c) }
	b.Traced = b.Dropped && (slices.ContainsFunc(b.Columns, isAdded) || a.accountsFor(&b))
	text, _ := json.Marshal(b) // numbers and texts cannot fail
	return string(text)
}

// accountsFor reports whether the names of all columns that a later stamp has lost are known from this one.
func (s *stamp) accountsFor(later *stamp) bool {
	lost := slices.DeleteFunc(slices.Clone(s.Columns), later.has)
	return (s.Traced || !s.Dropped) && later.Drops <= s.Drops+len(lost)
}

var _ capture.Partitioned = (*database)(nil)

// Repartitioned implements capture.Partitioned.
func (d *database) Repartitioned(old, now string) bool {
	var a, b stamp
	if json.Unmarshal([]byte(old), &a) != nil || json.Unmarshal([]byte(now), &b) != nil {
		return false
	}

	sameColumn := func(x, y columnStamp) bool {
		x.Filled = y.Filled // it comes and goes with the partitions
		return x == y
	}
	sameTable := a.Table == b.Table && a.Named == b.Named && slices.EqualFunc(a.Columns, b.Columns, sameColumn)
	return sameTable && (!slices.Equal(a.Leaves, b.Leaves) || (len(b.Leaves) > 0 && a.Conflict != b.Conflict))
}

func changedColumn(old, now *stamp, c columnStamp) string {
	rewritten := old.File != now.File
	isSameName := func(name string) bool { return strings.EqualFold(name, c.Name) } // as in the lake
	i := slices.IndexFunc(old.Columns, func(o columnStamp) bool { return o.Number == c.Number })
	switch {
	case i < 0 && (c.Filled || rewritten):
		return "was added with a default"
	case i < 0 && now.Dropped && (!now.Traced || !old.accountsFor(now) || slices.ContainsFunc(now.Former, isSameName)):
		return "was added, and may have the name of a dropped one"
	case i < 0 && c.Number <= old.Highest:
		return "was not captured before"
	case i < 0:
		return ""
	}

	switch o := old.Columns[i]; {
	case o.Name != c.Name:
		return "was renamed from " + o.Name
	case o.Type != c.Type:
		return "has another type"
	case !strings.HasPrefix(c.Labels, o.Labels):
		return "has an enum whose labels were renamed"
	}
	return ""
}

// alteredColumns returns the columns of which one may have got new values in a rewrite of the table, as by ALTER TYPE with USING.
// A new version does not prove that a column was altered. A rewrite also gives one to each column whose default it fills in, and
// some releases of PostgreSQL, such as 15.20, give one to all columns after the altered one. So the candidates end with the first
// column whose new version has neither explanation.
func alteredColumns(old, now *stamp) []string {
	if old.File == now.File {
		return nil
	}

	var names []string
	for _, c := range now.Columns {
		i := slices.IndexFunc(old.Columns, func(o columnStamp) bool { return o.Number == c.Number })
		if i < 0 || old.Columns[i].Version == c.Version {
			continue
		}
		names = append(names, c.Name)
		if !old.Columns[i].Filled {
			break
		}
	}

	return names
}

// changedLeaves cannot tell a truncate from VACUUM FULL: the log has neither for a partition that is published by its root.
func changedLeaves(old, now []leafStamp) string {
	leaves := make(map[uint32]leafStamp, len(old))
	for _, l := range old {
		leaves[l.OID] = l
	}

	for _, l := range now {
		switch was, known := leaves[l.OID]; {
		case !known && l.Brought:
			return "a partition was attached"
		case known && was.File != l.File, !known && l.File != l.OID: // the first file of a table has its oid
			return "a partition was truncated or rewritten"
		case was.Links != "" && was.Links != l.Links:
			return "a partition was detached and attached again"
		}
		delete(leaves, l.OID)
	}

	if len(leaves) > 0 {
		return "a partition was detached or dropped"
	}
	return ""
}
