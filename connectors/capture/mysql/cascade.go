package mysql

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice"
)

// InnoDB performs the actions of foreign keys within the engine, where the log does not see them. MySQL logs them from 9.6 on. For other
// servers, Check reads the foreign keys, and the log reports which tables a change of a parent row may have reached.

// action is what a foreign key does to the rows of the child. It is empty if it changes none.
type action string

const (
	actionCascade action = "CASCADE"
	actionSetNull action = "SET NULL"
)

// foreignKey is a foreign key that has an action.
type foreignKey struct {
	child, parent       capture.TableID
	columns, referenced []string // in lower case
	onDelete, onUpdate  action
}

func (k foreignKey) describe() string {
	if k.onDelete != "" {
		return "ON DELETE " + string(k.onDelete)
	}
	return "ON UPDATE " + string(k.onUpdate)
}

// parseForeignKeys reads the result of SHOW CREATE TABLE.
func parseForeignKeys(child capture.TableID, created string) (keys []foreignKey) {
	x := newLexer(created, child.Schema)
	for x.skipPast("FOREIGN"); !x.done(); x.skipPast("FOREIGN") {
		k := foreignKey{child: child, columns: x.columnList()}
		x.accept("REFERENCES")
		k.parent = x.table()
		k.referenced = x.columnList()

		for x.accept("ON") {
			if x.next().is("DELETE") {
				k.onDelete = x.action()
			} else {
				k.onUpdate = x.action()
			}
		}

		if k.onDelete != "" || k.onUpdate != "" {
			keys = append(keys, k)
		}
	}

	return keys
}

// columnList reads the next names in parentheses.
func (x *lexer) columnList() (names []string) {
	for x.skipPast("("); x.cur.isName(); x.accept(",") {
		names = append(names, strings.ToLower(x.next().text))
	}
	x.next()
	return names
}

func (x *lexer) action() action {
	switch {
	case x.accept("CASCADE"):
		return actionCascade
	case x.accept("SET", "NULL", "DEFAULT"):
		return actionSetNull
	}
	x.accept("RESTRICT", "NO", "ACTION")
	return ""
}

// foreignKeys has the foreign keys whose actions can reach a captured table, also by way of tables that are not captured. It does not
// change once the log can see it.
type foreignKeys struct {
	byChild map[capture.TableID][]foreignKey
	// byParent has the names in lower case, since a server that ignores their case may spell them differently here and in the log.
	byParent map[capture.TableID][]foreignKey
}

func newForeignKeys() *foreignKeys {
	return &foreignKeys{byChild: map[capture.TableID][]foreignKey{}, byParent: map[capture.TableID][]foreignKey{}}
}

func lower(id capture.TableID) capture.TableID {
	return capture.TableID{Schema: strings.ToLower(id.Schema), Name: strings.ToLower(id.Name)}
}

func (g *foreignKeys) add(child capture.TableID, keys []foreignKey) {
	g.byChild[child] = keys
	for _, k := range keys {
		g.byParent[lower(k.parent)] = append(g.byParent[lower(k.parent)], k)
	}
}

// reach returns the tables that may change if some columns of a parent's row are updated or, without columns, if the row is deleted.
func (g *foreignKeys) reach(parent capture.TableID, updated []string) (tables []capture.TableID) {
	type step struct {
		key     *foreignKey
		deletes bool
	}

	taken := map[step]bool{}
	var follow func(capture.TableID, []string)
	follow = func(parent capture.TableID, updated []string) {
		keys := g.byParent[lower(parent)]
		for i, k := range keys {
			acts := k.onDelete != ""
			if updated != nil {
				acts = k.onUpdate != "" && slices.ContainsFunc(updated, func(name string) bool { return slices.Contains(k.referenced, name) })
			}
			next := step{&keys[i], updated == nil && k.onDelete == actionCascade}
			if !acts || taken[next] {
				continue
			}

			taken[next] = true
			tables = append(tables, k.child)
			if next.deletes {
				follow(k.child, nil)
			} else {
				follow(k.child, k.columns)
			}
		}
	}

	follow(parent, updated)
	slices.SortFunc(tables, capture.TableID.Compare)
	return slices.Compact(tables)
}

// referenced returns the columns of a table whose updates have an action.
func (g *foreignKeys) referenced(parent capture.TableID) (columns []string) {
	for _, k := range g.byParent[lower(parent)] {
		if k.onUpdate != "" {
			columns = append(columns, k.referenced...)
		}
	}
	return columns
}

// fingerprint identifies the foreign keys of a table and of its ancestors.
func (g *foreignKeys) fingerprint(child capture.TableID) string {
	var text []byte
	tables := []capture.TableID{child}
	for i := 0; i < len(tables); i++ {
		for _, k := range g.byChild[tables[i]] {
			text = fmt.Appendln(text, k.child, k.columns, k.parent, k.referenced, k.onDelete, k.onUpdate)
			if !slices.Contains(tables, k.parent) {
				tables = append(tables, k.parent)
			}
		}
	}

	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(text))
}

// cascades reads the foreign keys that can change the captured tables of a database without events, and warns of them.
func (c *checker) cascades(ctx context.Context, schema string) error {
	if c.variables["innodb_native_foreign_keys"] == "OFF" {
		return nil
	}
	children, err := c.childrenIn(ctx, schema)
	if err != nil {
		return err
	}

	for _, id := range children {
		if !c.wants(id) {
			continue
		}
		if err := c.readForeignKeys(ctx, id); err != nil {
			return err
		}

		if keys := c.keys.byChild[id]; len(keys) > 0 {
			c.findings = append(c.findings, capture.Finding{
				Table:    id,
				Warning:  true,
				Cascades: c.keys.fingerprint(id),
				Repair:   notice.Command("sluice", "source", "snapshot", c.o.Name, id.String()),
				Text: fmt.Sprintf("table %s has a foreign key with %s, and this server does not log cascaded changes. Background verification "+
					"(verify.interval.ms) repairs the table soon after a parent row is deleted or changes its key. If that is "+
					"off, or silver keeps rows that the database removes, copy the table again after such a change", id, keys[0].describe()),
			})
		}
	}

	return nil
}

// keyReader collects foreign keys.
type keyReader struct {
	via      *conn
	keys     *foreignKeys
	previous *foreignKeys                 // those of the last check, which count for a table that is locked
	children map[string][]capture.TableID // the tables with foreign keys, by database
}

func (d *database) newKeyReader(via *conn) *keyReader {
	return &keyReader{via: via, keys: newForeignKeys(), previous: d.foreignKeys.Load(), children: map[string][]capture.TableID{}}
}

// childrenIn returns the tables of a database that have foreign keys.
func (r *keyReader) childrenIn(ctx context.Context, schema string) ([]capture.TableID, error) {
	ids, known := r.children[schema]
	if known {
		return ids, nil
	}
	rows, err := r.via.texts(ctx, "SELECT DISTINCT TABLE_NAME FROM information_schema.KEY_COLUMN_USAGE WHERE TABLE_SCHEMA = "+
		quoteText(schema)+" AND REFERENCED_TABLE_NAME IS NOT NULL ORDER BY 1")

	for _, row := range rows {
		ids = append(ids, capture.TableID{Schema: schema, Name: row[0]})
	}
	r.children[schema] = ids
	return ids, err
}

// readForeignKeys adds those of a table and of its ancestors to r.keys.
func (r *keyReader) readForeignKeys(ctx context.Context, id capture.TableID) error {
	children, err := r.childrenIn(ctx, id.Schema)
	if err != nil {
		return err
	}
	if _, known := r.keys.byChild[id]; known || !slices.Contains(children, id) {
		return nil
	}
	var keys []foreignKey

	// REFERENTIAL_CONSTRAINTS is empty for a user who may only read.
	switch created, err := r.via.one(ctx, "SHOW CREATE TABLE "+quoteTable(id)); {
	case err == nil:
		keys = parseForeignKeys(id, created[1])
	case isError(err, errLockTimeout):
		keys = r.previous.byChild[id]
	case !isError(err, errTableDenied, errNoTable):
		return err
	}

	r.keys.add(id, keys)
	for _, k := range keys {
		if err := r.readForeignKeys(ctx, k.parent); err != nil {
			return err
		}
	}
	return nil
}

// watchAsParent prepares a shape for the cascades that its rows may start. metadata is the rest of its table map.
func (l *log) watchAsParent(s *shape, metadata reader) {
	s.onDelete = l.foreignKeys.reach(s.id, nil)
	columns := l.foreignKeys.referenced(s.id)
	if columns == nil {
		return
	}

	s.onUpdate = l.foreignKeys.reach(s.id, columns)
	named := &shape{fields: slices.Clone(s.fields)}
	_, _ = l.readMetadata(named, &metadata) // a column whose name is unknown counts as referenced
	for i, f := range named.fields {
		s.fields[i].referenced = f.name == "" || slices.Contains(columns, strings.ToLower(f.name))
	}
}

// cascade queues an event for each of the tables that has none in this transaction yet.
func (l *log) cascade(parent capture.TableID, tables []capture.TableID) {
	for _, id := range tables {
		if !slices.Contains(l.cascaded, id) {
			l.cascaded = append(l.cascaded, id)
			l.queue = append(l.queue, capture.Event{
				Kind:   capture.Cascaded,
				Commit: l.commit,
				ID:     id,
				Reason: "a change of table " + parent.String() + " may have cascaded",
			})
		}
	}
}
