package simulation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// content is a version of a table in the lake.
type content struct {
	*delta.Snapshot
	// columns leaves out those that Sluice adds.
	columns []string
	// ended has the former versions of a history's rows.
	rows, ended []row
	// salts are those of its masks. The rows have the values of the database in their place.
	salts []string
}

const (
	newestVersion = -1
	endColumn     = "__END_AT"
)

func (c *content) isHistory() bool { return c.Schema().Index(endColumn) >= 0 }

// snapshot returns a version of a table. The caller holds w.mu.
func (w *world) snapshot(path string, version int64) (*delta.Snapshot, error) {
	ctx := context.Background()
	if w.opened[path] == nil {
		t, err := delta.Open(ctx, w.lake, path)
		if err != nil {
			return nil, err
		}
		w.opened[path] = t
	}

	s, err := w.opened[path].Confirm(ctx)
	if err != nil || version == newestVersion || version == s.Version {
		return s, err
	}
	return s.Table().SnapshotAt(ctx, version)
}

// read returns the rows of a version of a table. The caller holds w.mu.
func (w *world) read(path string, version int64) (*content, error) {
	s, err := w.snapshot(path, version)
	if err != nil {
		return nil, err
	}
	if c := w.contents[path]; c != nil && c.Version == s.Version && c.Metadata.ID == s.Metadata.ID {
		return c, nil
	}

	c := &content{Snapshot: s}
	for _, f := range s.Schema().Fields {
		if !strings.HasPrefix(f.Name, "_") {
			c.columns = append(c.columns, f.Name)
		}
	}

	o := rows.Options{Parallel: 1, Columns: slices.Clone(c.columns)}
	if c.isHistory() {
		o.Columns = append(o.Columns, endColumn)
	}

	for b, err := range rows.Scan(context.Background(), s, o) {
		if err != nil {
			return nil, err
		}

		for i := range int(b.Record.NumRows()) {
			r := row{}
			for col, name := range c.columns {
				if values := b.Record.Column(col); !values.IsNull(i) {
					r[stem(name)] = w.unmask(c, stem(name), strings.Clone(values.ValueStr(i)))
				}
			}

			if c.isHistory() && !b.Record.Column(len(c.columns)).IsNull(i) {
				c.ended = append(c.ended, r)
			} else {
				c.rows = append(c.rows, r)
			}
		}
	}

	w.contents[path] = c
	return c, nil
}

// unmasked is what a mask was made of.
type unmasked struct{ salt, value string }

// salt returns the present salt.
func (w *world) salt() string { return w.salts[len(w.salts)-1] }

// unmask returns the database's value for one in the lake, and notes its salt. The advice after a rename masks all columns that may be the
// renamed one, which the checks must see through. The caller holds w.mu.
func (w *world) unmask(c *content, column, value string) string {
	if len(value) != 2*sha256.Size {
		return value
	}
	if _, ok := w.unmasked[value]; !ok {
		w.learnMasks(column)
	}

	u, ok := w.unmasked[value]
	if !ok {
		return value
	}
	if !slices.Contains(c.salts, u.salt) {
		c.salts = append(c.salts, u.salt)
	}
	return u.value
}

// learnMasks records the masks of all values that a column has had.
func (w *world) learnMasks(column string) {
	for _, x := range w.db.all() {
		for _, t := range []*table{x.tables[masked], cmp.Or(x.tables[part], &table{})} {
			for _, r := range t.rows {
				for _, salt := range w.salts {
					if u := (unmasked{salt, r[column]}); !w.hashed[u] {
						w.hashed[u] = true
						w.unmasked[fmt.Sprintf("%x", sha256.Sum256([]byte(salt+u.value)))] = u
					}
				}
			}
		}
	}
}

func (w *world) readNewest(path string) (*content, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.read(path, newestVersion)
}

// loggedColumns are those whose values only change with events. Other columns may lag until the source has polled the catalog.
var loggedColumns = []string{"id", "n", "note"}

// show returns some columns of some rows as a text that does not depend on the order of the rows.
func show(rows []row, columns []string) string {
	lines := make([]string, len(rows))
	for i, r := range rows {
		for _, name := range columns {
			lines[i] += " " + r[stem(name)]
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, ",")
}

// compare returns an error unless a silver table has exactly the columns and the values that it should have for a table.
func (w *world) compare(c *content, t *table) error {
	columns, all := w.comparedColumns(t)
	if w.onlyLogged {
		columns, all = loggedColumns, false
	}

	missing := slices.ContainsFunc(columns, func(name string) bool { return !slices.Contains(c.columns, name) })
	if missing || (all && len(c.columns) > len(columns) && !c.isHistory()) { // a history keeps dropped columns
		return fmt.Errorf("it has the columns %v instead of %v", c.columns, columns)
	}
	if len(c.salts) > 0 && c.salts[0] != w.salt() {
		return fmt.Errorf("it has masks with the former salt %s", c.salts[0])
	}
	if got, want := show(c.rows, columns), show(t.rows, columns); got != want {
		return fmt.Errorf("it has the rows\n%s\ninstead of\n%s", got, want)
	}
	return nil
}

// shows returns the newest transaction after which a table was as its silver table is now, or that all its rows have reached.
func (w *world) shows(k kind) (*transaction, error) {
	path := w.path(k)
	c, err := w.readNewest(path)
	if err != nil {
		return nil, err
	}

	total := sum(c.rows)
	err = fmt.Errorf("the database never had the rows%s", show(c.rows, loggedColumns))
	for _, x := range slices.Backward(w.db.all()) {
		if sum(x.tables[k].rows) != total {
			continue
		}
		err = w.compare(c, x.tables[k])
		if err == nil {
			return x, nil
		}
	}

	if w.mixesPartitions() {
		return w.reachedByAllRows(c, k)
	}
	return nil, fmt.Errorf("version %d of %s: %w", c.Version, path, err)
}

// sum adds up the column n, so it is another after almost any change.
func sum(rows []row) (total int) {
	for _, r := range rows {
		total += r.number("n")
	}
	return total
}
