package properties

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A row that is soft-deleted, or a version that has ended, has one of these entries.
const deleted, ended = "(deleted)", "(ended)"

// rowID is a table's name, and the ID of some of its rows.
type rowID struct{ table, id string }

// contents has the rows of a sink's tables.
type contents map[rowID][]row

// tablesOf returns the tables that get a change.
func (f features) tablesOf(c change) []string {
	tenant := fmt.Sprint(c.image()["tenant"])
	switch {
	case f.meet("by-source|router"):
		return []string{"db." + sourceTables[c.table]}
	case f["by-topic"]:
		return []string{topics[c.table]}
	case f["by-pattern"] && tenant == "db.west":
		return nil
	case f.meet("by-field|by-pattern"):
		return []string{tenant}
	case f["copies"]:
		return []string{"db.all", "db.all_copy"}
	}

	return []string{"db.all"}
}

func (f features) rowsOf(c change) (ids []rowID) {
	for _, table := range f.tablesOf(c) {
		ids = append(ids, rowID{table, fmt.Sprint(c.image()["id"])})
	}
	return ids
}

func (f features) withAdditions(r row) row {
	r = maps.Clone(r)
	if f["insert"] {
		r["site"] = "berlin"
	}
	return r
}

func (f features) hides(table int) bool { return f["hiding"] && (table == 0 || !f["override"]) }

// silverRow returns what silver stores of a change's new row.
func (f features) silverRow(c change) row {
	out := row{}
	for path, value := range f.withAdditions(c.after) {
		switch {
		case value == nil, path == "secret" && f["erases"]:
		case path != f.hiddenPath() || !f.hides(c.table):
			out[f.nameOf(path)] = value
		case f["mask"]:
			out[f.nameOf(path)] = fmt.Sprintf("%x", sha256.Sum256(fmt.Append([]byte(salt), value)))
		case f["mask-field"]:
			out[f.nameOf(path)] = "blank"
		}
	}

	if f["computed"] {
		out["label"] = fmt.Sprint(c.after["state"], "!")
	}
	if day := f.nameOf("at") + "_day"; f["by-day"] {
		if own, ok := out[day]; ok {
			out[day+"_original"] = own
		}
		out[day], _, _ = strings.Cut(fmt.Sprint(c.after["at"]), "T")
	}

	return out
}

func (f features) filtersOut(c change) bool {
	return f.meet("filter !lifts-filter") && c.after["state"] == "draft"
}

// expect returns the rows that the manual promises for some changes, once the operator has followed all advice.
func (f features) expect(log []change) contents {
	want := contents{}
	for _, c := range log {
		if c.isRepeated || c.op == "junk" {
			continue
		}

		for _, id := range f.rowsOf(c) {
			if f["events"] {
				want[id] = f.appended(want[id], c)
			} else {
				want[id] = f.merged(want[id], c)
			}
		}
	}

	return want
}

// appended returns the rows with one ID after a further event.
func (f features) appended(rows []row, c change) []row {
	isExpired := fmt.Sprint(c.after["at"]) < "1999-12"
	if isExpired || f.isTest(c) || f.filtersOut(c) || (f["keys"] && len(rows) > 0) {
		return rows
	}
	return append(rows, f.silverRow(c))
}

// merged returns the versions of a row after a further change.
func (f features) merged(versions []row, c change) []row {
	current := row{}
	if n := len(versions); n > 0 && versions[n-1][ended] == nil {
		current = versions[n-1]
	}

	if c.op == "d" || f.filtersOut(c) {
		switch {
		case f["ignore"] && c.op == "d":
		case f["scd2"]:
			current[ended] = true
		case f["soft"]:
			current[deleted] = true
		default:
			return nil
		}

		return versions
	}

	next := f.silverRow(c)
	if note := f.nameOf("note"); c.omitsNote && (current[note] == nil || current[deleted] != nil) {
		delete(next, note)
	}
	if !f["scd2"] {
		return []row{next}
	}
	current[ended] = true
	return append(versions, next)
}

// difference describes the first ID whose rows differ, or returns "". It leaves out the values that all of those rows share.
func difference(got, want contents) string {
	ids := slices.AppendSeq(slices.Collect(maps.Keys(got)), maps.Keys(want))
	slices.SortFunc(ids, func(a, b rowID) int { return strings.Compare(a.table+a.id, b.table+b.id) })

	for _, id := range ids {
		surplus, missing := unmatched(got[id], want[id]), unmatched(want[id], got[id])
		if len(surplus) == 1 && len(missing) == 1 {
			surplus[0], missing[0] = surplus[0].minus(missing[0]), missing[0].minus(surplus[0])
		}
		if len(surplus)+len(missing) > 0 {
			return fmt.Sprintf("row %s of %s has %v instead of %v", id.id, id.table, surplus, missing)
		}
	}

	return ""
}

// unmatched returns the rows that remain after one equal row is removed for each of the others.
func unmatched(rows, others []row) []row {
	rows = slices.Clone(rows)
	for _, other := range others {
		if i := slices.IndexFunc(rows, func(r row) bool { return len(r) == len(other) && len(r.minus(other)) == 0 }); i >= 0 {
			rows = slices.Delete(rows, i, i+1)
		}
	}
	return rows
}

// minus returns the values that another row does not have. A number equals its text.
func (r row) minus(other row) row {
	r = maps.Clone(r)
	maps.DeleteFunc(r, func(path string, value any) bool { return fmt.Sprint(value) == fmt.Sprint(other[path]) })
	return r
}

// dropColumn replaces the rows with copies that lack a column.
func (c contents) dropColumn(name string) {
	for id, rows := range c {
		c[id] = nil
		for _, r := range rows {
			c[id] = append(c[id], r.minus(row{name: r[name]}))
		}
	}
}
