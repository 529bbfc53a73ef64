package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// sideEffects has the ways in which a statement can change captured tables that it does not name. A session whose binlog_format is not ROW
// logs only the text of its statements. Foreign keys can be followed from there, but views, triggers and stored functions cannot. The
// catalog shows the last two only to a user with privileges on them.
type sideEffects struct {
	// keys also has those of a server that logs the rows of cascades, since it does not for such a session.
	keys *foreignKeys
	// indirect describes the views and the tables with triggers, and functions has the stored functions. The names are in lower case.
	indirect  map[capture.TableID]string
	functions map[capture.TableID]bool
}

// loadSideEffects reads those in the databases of the captured tables.
func (l *log) loadSideEffects(ctx context.Context) (*sideEffects, error) {
	reader := l.db.newKeyReader(l.side)
	var schemas []string
	for _, id := range *l.published {
		if err := reader.readForeignKeys(ctx, id); err != nil {
			return nil, err
		}
		schemas = append(schemas, quoteText(id.Schema))
	}

	rows, err := l.side.texts(ctx, fmt.Sprintf(`SELECT TABLE_SCHEMA, TABLE_NAME, 'the view' FROM information_schema.TABLES
		WHERE TABLE_SCHEMA IN (%[1]s) AND TABLE_TYPE = 'VIEW'
		UNION SELECT EVENT_OBJECT_SCHEMA, EVENT_OBJECT_TABLE, 'a trigger of' FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA IN (%[1]s)
		UNION SELECT ROUTINE_SCHEMA, ROUTINE_NAME, ROUTINE_TYPE FROM information_schema.ROUTINES
		WHERE ROUTINE_SCHEMA IN (%[1]s) AND ROUTINE_TYPE = 'FUNCTION'`, strings.Join(slices.Compact(schemas), ", ")))
	if err != nil {
		return nil, err
	}

	s := &sideEffects{keys: reader.keys, indirect: map[capture.TableID]string{}, functions: map[capture.TableID]bool{}}
	for _, row := range rows {
		id := capture.TableID{Schema: row[0], Name: row[1]}
		if row[2] == "FUNCTION" {
			s.functions[lower(id)] = true
		} else {
			s.indirect[lower(id)] = row[2] + " " + id.String()
		}
	}

	return s, nil
}

// scan reports whether a statement may update or delete rows, and whether it calls a stored function.
func (s *sideEffects) scan(q query) (updates, deletes, calls bool) {
	for x := newLexer(string(q.text), string(q.schema)); !x.done(); {
		updates = updates || x.cur.is("UPDATE")
		deletes = deletes || x.cur.is("DELETE", "REPLACE")
		name := x.table()
		calls = calls || (x.cur.is("(") && s.functions[lower(name)])
	}
	return updates, deletes, calls
}

// writeWithoutRows queues an event for each captured table that a statement names or reaches by foreign keys. It fails if the statement is
// known to have other side effects. Since a trigger may be invisible, a statement on any other table of a user gets an event without an ID.
func (l *log) writeWithoutRows(ctx context.Context, q query, targets []effect) (err error) {
	if len(*l.published) == 0 {
		return nil
	}
	if l.sideEffects == nil {
		l.sideEffects, err = l.loadSideEffects(ctx)
		if err != nil {
			return fmt.Errorf("find the tables that a statement has changed: %w", err)
		}
	}

	keys := l.sideEffects.keys
	updates, deletes, calls := l.sideEffects.scan(q)
	var changed []capture.TableID
	for _, target := range targets {
		named := l.resolve(target.id)
		if calls || (target.id.Name == "" && len(named) > 0) {
			return l.unknownWrites("a stored function")
		}
		if way := l.sideEffects.indirect[lower(target.id)]; way != "" {
			return l.unknownWrites(way)
		}

		changed = append(changed, named...)
		if deletes {
			changed = append(changed, keys.reach(target.id, nil)...)
		}
		if columns := keys.referenced(target.id); updates && len(columns) > 0 {
			changed = append(changed, keys.reach(target.id, columns)...)
		}
	}

	queued := len(l.queue)
	for _, id := range *l.published { // any other name is just a word, or a table that has yet to be copied
		if slices.Contains(changed, id) {
			l.queue = append(l.queue, capture.Event{Kind: capture.Statement, Commit: l.commit, ID: id, Reason: loggedWithoutRows})
		}
	}

	// System tables have no triggers, and Amazon RDS always logs statements for its own.
	mayHaveTrigger := func(e effect) bool { return e.id.Schema != "" && !slices.Contains(systemSchemas, e.id.Schema) }
	if len(l.queue) == queued && slices.ContainsFunc(targets, mayHaveTrigger) {
		l.queue = append(l.queue, capture.Event{Kind: capture.Statement, Commit: l.commit, Reason: loggedWithoutRows})
	}
	return nil
}

const loggedWithoutRows = "a statement was logged without its rows"

func (l *log) unknownWrites(through string) *capture.Finding {
	return l.fatal(loggedWithoutRows+", and may have changed any table through "+through+". A session's binlog_format was not ROW; "+
		"sessions keep their format until they reconnect", l.db.setting("binlog_format", "ROW"))
}
