package mysql

import (
	"context"
	"slices"
	"strings"

	"github.com/go-mysql-org/go-mysql/replication"

	"sluice.io/sluice/connectors/capture"
)

// query is an event with a statement.
type query struct {
	schema, text []byte
	collation    uint64 // of text, or 0
	seconds      int64  // that it has taken
}

func parseQuery(typ replication.EventType, body []byte) (q query, err error) {
	r := reader{rest: body}
	r.take(4) // the thread
	q.seconds = int64(int32(r.fixed(4)))
	schemaLen := int(r.fixed(1))
	r.take(2)
	statusLen := int(r.fixed(2))
	if typ == replication.EXECUTE_LOAD_QUERY_EVENT {
		r.take(13)
	}

	// The session's settings have no lengths. The server writes these before the character sets.
	const flags, mode, increment, charsets, catalog = 0, 1, 3, 4, 6
	for status := (reader{rest: r.take(statusLen)}); len(status.rest) > 0; {
		switch status.fixed(1) {
		case flags, increment:
			status.take(4)
		case mode:
			status.take(8)
		case catalog:
			status.counted()
		case charsets:
			q.collation = status.fixed(2)
			fallthrough
		default:
			status.rest = nil
		}
	}

	q.schema = r.take(schemaLen)
	r.take(1)
	q.text = r.rest
	err = r.err()
	if err == nil && typ == replication.MARIADB_QUERY_COMPRESSED_EVENT {
		q.text, err = inflate(q.text)
	}
	return q, err
}

// effect is what a statement does to the rows of a table, for which the log has no rows.
type effect struct {
	kind effectKind
	// id has no name if it means all tables of a database.
	id capture.TableID
	// text is the reason of a rewrite, or the name of a column.
	text string
}

type effectKind uint8

const (
	empties effectKind = iota
	rewrites
	dropsColumn
	writes          // the statement was logged in place of its rows
	addsColumn      // existing rows have NULL in it
	redefinesColumn // without a name it means all columns of text
	movesRows       // like rewrites, but the table keeps its columns and its key
	namesColumn     // like addsColumn, but it may have values, as after a rename
)

// effects recognizes which tables a statement names. It knows no more of the grammar than that.
func effects(statement, schema string) (out []effect) {
	x := newLexer(statement, schema)
	add := func(kind effectKind, text string, ids ...capture.TableID) {
		for _, id := range ids {
			out = append(out, effect{kind, id, text})
		}
	}
	if x.accept("SET") && x.accept("STATEMENT") {
		x.skipPast("FOR")
	}

	switch verb := x.next(); {
	case verb.is("TRUNCATE"):
		x.accept("TABLE")
		add(empties, "", x.table())
	case verb.is("DROP") && x.accept("DATABASE", "SCHEMA"):
		x.accept("IF", "EXISTS")
		add(rewrites, "its database was dropped", capture.TableID{Schema: x.cur.text})
	case verb.is("DROP") && x.accept("TABLE", "TABLES"):
		x.accept("IF", "EXISTS")
		add(rewrites, "it was dropped", x.tablesUntil("RESTRICT", "CASCADE")...)
	case verb.is("RENAME") && x.accept("TABLE", "TABLES"):
		for x.accept("IF", "EXISTS"); !x.done(); x.accept(",") {
			from := x.table()
			x.skipPast("TO")
			add(rewrites, renamed, from, x.table())
		}
	case verb.is("CREATE") && x.accept("OR") && x.accept("REPLACE"):
		if x.accept("TABLE") {
			add(rewrites, "it was replaced", x.table())
		} else if x.accept("DATABASE", "SCHEMA") {
			add(rewrites, "its database was replaced", capture.TableID{Schema: x.cur.text})
		}
	case verb.is("ALTER"):
		return alterEffects(x)
	case verb.is("INSERT", "REPLACE"):
		x.accept("LOW_PRIORITY", "DELAYED", "HIGH_PRIORITY", "IGNORE", "INTO")
		add(writes, "", x.table())
	case verb.is("LOAD"):
		x.skipPast("TABLE")
		add(writes, "", x.table())
	case verb.is("UPDATE"):
		add(writes, "", x.tablesUntil("SET")...)
	case verb.is("DELETE", "WITH"):
		add(writes, "", x.tablesUntil("WHERE", "SET")...)
	case verb.is("SELECT", "DO"): // of a function, which may write to any table of its database
		add(writes, "", capture.TableID{Schema: x.table().Schema})
	}

	return out
}

// statement queues the events that a statement stands for.
func (l *log) statement(ctx context.Context, typ replication.EventType, body []byte) error {
	q, err := parseQuery(typ, body)
	if s := l.charsets[q.collation]; s != nil && err == nil {
		q.text, err = s.toUTF8(ctx, l.side, nil, q.text)
	}
	if err != nil {
		return err
	}

	found := effects(string(q.text), string(q.schema))
	if slices.ContainsFunc(found, func(e effect) bool { return e.kind == writes }) {
		return l.writeWithoutRows(ctx, q, found)
	}
	l.explainCreations(q, found)

	for _, e := range found {
		if e.kind == empties {
			l.ordinal++
		}
		for _, id := range l.resolve(e.id) {
			if err := l.apply(ctx, e, id); err != nil {
				return err
			}
		}
	}

	l.queue = append(l.queue, capture.Event{Kind: capture.Altered, Commit: l.commit})
	clear(l.shapes) // the catalogue's part of them may have changed
	l.sideEffects = nil
	return nil
}

// explainCreations notes the tables whose creation time in the catalog may be that of a statement.
func (l *log) explainCreations(q query, found []effect) {
	names := definedTables(string(q.text), string(q.schema))
	for _, e := range found {
		names = append(names, e.id)
	}

	end := l.tx.micros / 1e6
	if l.db.mariaDB { // it logs the start and the duration, both rounded down
		end += q.seconds + 1
	}
	for _, name := range names {
		for _, id := range l.resolve(name) {
			l.recreations.explain(id, end)
		}
	}
}

// resolve returns the selected tables that a statement means by a name.
func (l *log) resolve(name capture.TableID) (ids []capture.TableID) {
	same := func(a, b string) bool { return a == b || (l.db.foldsNames && strings.EqualFold(a, b)) }
	for _, id := range *l.published {
		if same(id.Schema, name.Schema) && (name.Name == "" || same(id.Name, name.Name)) {
			ids = append(ids, id)
		}
	}

	if ids == nil && name.Name != "" && l.db.wants(name) {
		return []capture.TableID{name}
	}
	return ids
}

func (l *log) apply(ctx context.Context, e effect, id capture.TableID) error {
	l.db.empty.follow(id, e)
	reason := e.text
	switch e.kind {
	case addsColumn, namesColumn:
		if !l.columns.wasDropped(id, e.text) {
			return nil
		}
		reason = "column " + e.text + " has the same name as a dropped column"
	case redefinesColumn:
		if !l.columns.redefine(id, e.text, l.commit) {
			return nil
		}
		reason = "a column was altered twice in a row"
	case dropsColumn:
		if !l.columns.drop(id, e.text) { // a copy removes its values now, since its return would go unnoticed
			reason = "column " + e.text + " was dropped"
			break
		}
		t, err := readTable(ctx, l.side, id)
		if err != nil || t.column(e.text) == nil {
			return err
		}
		reason = "another column has taken the name " + e.text
	case empties:
		t, wanted, err := l.describe(ctx, id)
		if err != nil || !wanted {
			return err
		}
		if t == nil { // it has been dropped since
			t = &tableInfo{id: id}
		}

		table, _, err := t.shape(l.db.o)
		if err != nil { // message.key.columns does not fit the table of today
			table = &capture.Table{ID: id}
		}
		l.queue = append(l.queue, l.change(capture.Truncate, table, appendMembers(nil, id.Name, l.tx.serverID, l.gtid, l.tx.start)))
		return nil
	}

	l.queue = append(l.queue, capture.Event{Kind: capture.Altered, Commit: l.commit, ID: id, Reason: reason, OnlyRows: e.kind == movesRows})
	return nil
}
