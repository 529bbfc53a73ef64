package scenarios

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	gocmp "github.com/google/go-cmp/cmp"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/testkit/expect"
)

// This file has the commands that read tables, as any reader of Delta could.

// snapshot returns the newest version of the table at a path, or nil.
func (f *fixture) snapshot(path string) *delta.Snapshot {
	table, err := delta.Open(f.ctx, f.lake, path)
	if errors.Is(err, delta.ErrNotTable) {
		return nil
	}
	f.must(err)
	return table.Cached()
}

// perTable returns a query of the named tables, or else of all that have events. It prints their names only if they differ.
func perTable(describe func(*fixture, *delta.Snapshot) string) func(*fixture, []string) string {
	return func(f *fixture, tables []string) string {
		if len(tables) == 0 {
			tables = slices.Sorted(maps.Keys(f.sent))
		}

		var texts, named []string
		for _, table := range tables {
			text := "no table"
			if s := f.snapshot("silver/" + table); s != nil {
				text = describe(f, s)
			}
			texts = append(texts, text)
			named = append(named, table+": "+text)
		}

		if len(slices.Compact(texts)) == 1 {
			return texts[0]
		}
		return strings.Join(named, "\n")
	}
}

// scan returns the rows of some files, or of all, without their NULLs.
func (f *fixture) scan(s *delta.Snapshot, files ...*delta.Add) (all []event) {
	for batch, err := range rows.Scan(f.ctx, s, rows.Options{Files: files, Parallel: 1}) {
		f.must(err)

		var some []event
		f.must(json.Unmarshal([]byte(toJSON(batch.Record)), &some))
		all = append(all, some...)
	}

	for _, row := range all {
		maps.DeleteFunc(row, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
	}
	return all
}

func (e event) text(name string) string { return strings.Trim(string(e[name]), `"`) }

func (e event) id() int { return expect.Must(strconv.Atoi(cmp.Or(e.text("id"), "0"))) }

// describeRows compares the rows with their events, as in "1-3 as sent; 4,7 with zip=1545". An id that is stored twice is listed twice.
func (f *fixture) describeRows(s *delta.Snapshot) string {
	all := f.scan(s)
	slices.SortFunc(all, func(a, b event) int { return a.id() - b.id() })

	var groups []string
	ids := map[string][]int{}
	for _, row := range all {
		group := "never sent"
		if sent := f.sent[path.Base(s.Table().Path())]; row.id() > 0 && row.id() <= len(sent) {
			group = describeChanges(sent[row.id()-1], row)
		}

		if ids[group] == nil {
			groups = append(groups, group)
		}
		ids[group] = append(ids[group], row.id())
	}

	for i, group := range groups {
		groups[i] = describeIDs(ids[group]) + " " + group
	}
	return cmp.Or(strings.Join(groups, "; "), "none")
}

// describeLoads lists the ids in the order of their load times, as in "1-3 NULL < 6 < 4-5".
func (f *fixture) describeLoads(s *delta.Snapshot) string {
	const column = "_cdc_loaded_at"
	if s.Schema().Index(column) < 0 {
		return "no column"
	}

	ids := map[string][]int{}
	for _, row := range f.scan(s) {
		at := strings.TrimSuffix(row.text(column), "Z")
		ids[at] = append(ids[at], row.id())
	}

	var groups []string
	for _, at := range slices.Sorted(maps.Keys(ids)) {
		slices.Sort(ids[at])
		group := describeIDs(ids[at])
		if at == "" {
			group += " NULL"
		}
		groups = append(groups, group)
	}

	return strings.Join(groups, " < ")
}

// describeChanges lists the members of an event that its row has changed. HASH stands for a value that was masked exactly once.
func describeChanges(sent, row event) string {
	var changes []string
	for _, name := range slices.Sorted(maps.Keys(sent)) {
		stored := cmp.Or(string(row[name]), "null")
		if stored == string(sent[name]) {
			continue
		}

		if row.text(name) == fmt.Sprintf("%x", sha256.Sum256([]byte(salt+sent.text(name)))) {
			stored = "HASH"
		}
		changes = append(changes, name+"="+stored)
	}

	if row["_rescued_data"] != nil {
		changes = append(changes, "(rescued)")
	}
	if len(changes) == 0 {
		return "as sent"
	}
	return "with " + strings.Join(changes, " ")
}

// describeIDs abbreviates ascending numbers, as in 1-3,7.
func describeIDs(ids []int) string {
	var ranges []string
	for len(ids) > 0 {
		length := 1
		for length < len(ids) && ids[length] == ids[0]+length {
			length++
		}

		text := strconv.Itoa(ids[0])
		if length > 1 {
			text += "-" + strconv.Itoa(ids[length-1])
		}
		ranges = append(ranges, text)
		ids = ids[length:]
	}

	return strings.Join(ranges, ",")
}

// describeFiles has a line for each data file. A sorted file lists its ids in their order.
func (f *fixture) describeFiles(s *delta.Snapshot) string {
	var lines []string
	for file := range s.Files() {
		ids, order := f.idsIn(s, file), "sorted"
		if file.Tags[sortorder.Tag] == "" {
			slices.Sort(ids)
			order = "unsorted"
		}

		text := describeIDs(ids) + " " + order
		if groups := len(expect.Must(rows.OpenFile(f.ctx, s.Table(), file)).Meta().RowGroups); groups > 1 {
			text += fmt.Sprintf(", %d row groups", groups)
		}
		if file.DeletionVector != nil {
			text += fmt.Sprintf(", %d deleted", file.DeletionVector.Cardinality)
		}
		lines = append(lines, text)
	}

	return sortedLines(lines, "none")
}

func (f *fixture) idsIn(s *delta.Snapshot, file *delta.Add) (ids []int) {
	for _, row := range f.scan(s, file) {
		ids = append(ids, row.id())
	}
	return ids
}

// describeColumns lists the columns, except for Sluice's own.
func (*fixture) describeColumns(s *delta.Snapshot) string {
	var names []string
	for _, field := range s.Schema().Fields {
		if !strings.HasPrefix(field.Name, "_") {
			names = append(names, field.Name)
		}
	}

	slices.Sort(names)
	return strings.Join(names, ",")
}

func (*fixture) describePartitions(s *delta.Snapshot) string {
	return cmp.Or(strings.Join(s.Metadata.PartitionColumns, ","), "none")
}

func (f *fixture) tableProperty(args []string) string {
	value := f.snapshot("silver/" + args[0]).Metadata.Configuration[args[1]]
	if len(args) > 2 {
		var members event
		f.must(json.Unmarshal([]byte(value), &members))
		value = members.text(args[2])
	}
	return cmp.Or(value, "none")
}

// countReplacements counts the commits in the log that have replaced all rows, for a rebuild or an undo.
func (f *fixture) countReplacements(s *delta.Snapshot) string {
	return strconv.Itoa(len(f.objectsWith(s.Table().Path()+"/_delta_log/*.json", moments["switch"].content)))
}

// compareTables prints the difference between two tables, including the types and the metadata of their rows.
func (f *fixture) compareTables(paths []string) string {
	return cmp.Or(gocmp.Diff(f.content(paths[0]), f.content(paths[1])), "none")
}

func (f *fixture) content(path string) []string {
	s := f.snapshot(path)
	if s == nil {
		return []string{"there is no table " + path}
	}

	lines := []string{f.describePartitions(s)}
	for _, field := range s.Schema().Fields {
		lines = append(lines, field.Name+" "+field.Type.String())
	}
	for _, row := range f.scan(s) {
		lines = append(lines, toJSON(row))
	}

	slices.Sort(lines)
	return lines
}
