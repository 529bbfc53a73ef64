package mysql

import (
	"strings"

	"sluice.io/sluice/connectors/capture"
)

const renamed = "it was renamed, or another table was renamed to its name"

// alterEffects reads an ALTER statement after its first word.
func alterEffects(x *lexer) (out []effect) {
	x.accept("ONLINE")
	ignores := x.accept("IGNORE")
	if !x.accept("TABLE") {
		return nil
	}

	x.accept("IF", "EXISTS")
	id := x.table()
	rewrite := func(id capture.TableID, reason string) { out = append(out, effect{rewrites, id, reason}) }
	move := func(id capture.TableID, reason string) { out = append(out, effect{movesRows, id, reason}) }
	column := func(kind effectKind, name string) { out = append(out, effect{kind, id, name}) }
	if ignores {
		rewrite(id, "ALTER IGNORE may have deleted rows")
	}

	// doubted has the columns that may have values, although the statement adds them without any.
	doubted := map[string]bool{}
	for !x.done() {
		switch t := x.next(); {
		case t.is("TRUNCATE", "DROP", "EXCHANGE", "DISCARD", "IMPORT", "CONVERT") && x.cur.is("PARTITION", "TABLESPACE"):
			move(id, "it was altered by "+strings.ToUpper(t.text+" "+x.cur.text))
		case t.is("TABLE"): // whose rows are exchanged with those of a partition
			move(id, "one of its partitions became a table, or a table became one of its partitions")
			rewrite(x.table(), "it became a partition of another table, or was created from one")
		case t.is("CONVERT") && x.cur.is("TO"):
			column(redefinesColumn, "")
		case t.is("ADD", "DROP") && (x.cur.is(notColumns...) || x.startsPeriod()):
		case t.is("ADD"):
			x.accept("COLUMN")
			mayExist := x.accept("IF", "NOT", "EXISTS")
			for _, e := range addedColumns(x, id) {
				if mayExist {
					doubted[strings.ToLower(e.text)] = true
				}
				out = append(out, e)
			}
		case t.is("ALTER"): // MariaDB fills a column with the default that the same statement gives it.
			x.accept("COLUMN", "IF", "EXISTS")
			doubted[strings.ToLower(x.next().text)] = true
		case t.is("DROP"):
			x.accept("COLUMN", "IF", "EXISTS")
			column(dropsColumn, x.next().text)
		case t.is("MODIFY"):
			x.accept("COLUMN", "IF", "EXISTS")
			column(redefinesColumn, x.next().text)
			skipDefinition(x)
		case t.is("RENAME") && x.accept("COLUMN"), t.is("CHANGE"):
			x.accept("COLUMN", "IF", "EXISTS")
			from := x.next().text
			x.accept("TO")
			if to := x.next().text; strings.EqualFold(from, to) {
				column(redefinesColumn, from)
			} else {
				column(dropsColumn, from)
				column(namesColumn, to)
			}

			skipDefinition(x)
		case t.is("RENAME") && !x.cur.is("INDEX", "KEY"):
			x.accept("TO", "AS")
			rewrite(id, renamed)
			rewrite(x.table(), renamed)
		}
	}

	for i, e := range out {
		if e.kind == addsColumn && doubted[strings.ToLower(e.text)] {
			out[i].kind = namesColumn
		}
	}
	return out
}

// notColumns are the reserved words after ADD or DROP that start something else than a column.
var notColumns = []string{"INDEX", "KEY", "FOREIGN", "PRIMARY", "CONSTRAINT", "CHECK", "DEFAULT", "UNIQUE", "FULLTEXT", "SPATIAL",
	"PARTITION"}

// startsPeriod reports whether MariaDB's PERIOD FOR follows. A column may be called period.
func (x *lexer) startsPeriod() bool {
	ahead := *x
	return ahead.next().is("PERIOD") && ahead.cur.is("FOR")
}

// addedColumns reads the definition of a new column, or a list of them in parentheses.
func addedColumns(x *lexer, id capture.TableID) (out []effect) {
	list := x.accept("(")
	for more := true; more && !x.done(); more = list && x.accept(",") {
		name := x.next()
		switch fills := skipDefinition(x); {
		case name.is(notColumns...):
		case fills:
			out = append(out, effect{rewrites, id, "column " + name.text + " was added with a default"})
		default:
			out = append(out, effect{addsColumn, id, name.text})
		}
	}

	return out
}

// skipDefinition moves to the end of a column's definition, and reports whether existing rows get a value if such a column is added.
func skipDefinition(x *lexer) (fills bool) {
	for depth := 0; !x.done() && (depth > 0 || !x.cur.is(",", ")")); {
		switch t := x.next(); {
		case t.is("("):
			depth++
		case t.is(")"):
			depth--
		case depth > 0:
		case t.is("AFTER", "SET"): // a name follows, or the action of a foreign key
			if !x.cur.is("(") {
				x.next()
			}
		case t.is("DEFAULT"):
			fills = fills || !x.cur.is("NULL")
		case t.is("NOT") && x.cur.is("NULL"), t.is("AS", "AUTO_INCREMENT", "SERIAL", "KEY"):
			fills = true
		}
	}

	return fills
}

// definedTables returns the tables to which a statement may give a new creation time in the catalog. Both servers do that for most
// statements that alter a table.
func definedTables(statement, schema string) []capture.TableID {
	x := newLexer(statement, schema)
	if x.accept("SET") && x.accept("STATEMENT") {
		x.skipPast("FOR")
	}
	verb := x.next()
	x.accept("OR", "REPLACE", "ONLINE", "OFFLINE", "IGNORE", "UNIQUE", "FULLTEXT", "SPATIAL", "VECTOR")

	switch {
	case verb.is("CREATE", "DROP") && x.accept("INDEX"):
		x.skipPast("ON")
		return []capture.TableID{x.table()}
	case verb.is("CREATE", "ALTER") && x.accept("TABLE"):
		x.accept("IF", "NOT", "EXISTS")
		return []capture.TableID{x.table()}
	case verb.is("OPTIMIZE", "REPAIR"):
		x.accept("TABLE", "TABLES")
		return x.tablesUntil()
	}

	return nil
}
