package mysql

import (
	"context"
	"fmt"
	"strings"

	"sluice.io/sluice/api/internal/slowclient"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/syntax"
)

// quote writes a name.
func quote(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

var shownAs = map[string]string{
	"SCHEMAS": "DATABASES",
	"FIELDS":  "COLUMNS",
	"INDEXES": "INDEX",
	"KEYS":    "INDEX",
	"CHARSET": "CHARACTER SET",
}

// show answers SHOW and DESCRIBE.
func (c *session) show(ctx context.Context, text string, words []word, params []syntax.Literal) (*sql.Query, error) {
	in := words[1:]
	take := func(any ...string) bool {
		if len(in) == 0 || !in[0].is(any...) {
			return false
		}
		in = in[1:]
		return true
	}

	what, full := "COLUMNS", false
	var names []string // the names after FROM or IN, the innermost first

	if words[0].is("SHOW") {
		for take("FULL", "EXTENDED", "GLOBAL", "SESSION", "LOCAL") {
			full = full || words[1].is("FULL")
		}

		what = ""
		for len(in) > 0 && in[0].kind == 'w' && !in[0].is("FROM", "IN", "LIKE", "WHERE", "FOR") && len(strings.Fields(what)) < 2 {
			what = strings.TrimSpace(what + " " + strings.ToUpper(in[0].text))
			in = in[1:]
		}
		if as := shownAs[what]; as != "" {
			what = as
		}
	} else if take("SELECT", "FORMAT", "ANALYZE", "EXTENDED") {
		return nil, failure(1064, "42000", "this form is not supported: write EXPLAIN SELECT …")
	}

	take("FROM", "IN")
	for len(in) > 0 && !in[0].is("LIKE", "WHERE", "FOR", "USING", "LIMIT") {
		if !in[0].is(".", "FROM", "IN") {
			names = append(names, in[0].text)
		} else if in[0].is(".") && len(in) > 1 { // database.table
			names = append([]string{in[1].text}, names...)
			in = in[1:]
		}
		in = in[1:]
	}

	r, err := c.answer(ctx, what, full, names)
	if err != nil {
		return nil, err
	}
	var columns []string
	for _, column := range r.columns {
		name, _ := stored(column)
		columns = append(columns, quote(name)+" AS "+quote(strings.TrimSuffix(column, "#")))
	}

	query := "SELECT " + strings.Join(columns, ", ") + " FROM " + quote(shown)
	switch {
	case len(in) > 1 && in[0].is("LIKE"):
		first, _ := stored(r.columns[0])
		query += " WHERE " + quote(first) + " ILIKE " + text[in[1].from:]
	case len(in) > 1 && in[0].is("WHERE"):
		query += " " + text[in[0].from:]
	}

	return c.selected(ctx, query, scan(query), params, catalog{session: c, shown: &r})
}

// answer returns the result of a SHOW.
func (c *session) answer(ctx context.Context, what string, full bool, names []string) (relation, error) {
	if columns, ok := empty["SHOW "+what]; ok {
		return relation{columns: columns}, nil
	}

	var r relation
	columns := func(text string) { r.columns = strings.Fields(text) }
	info := func(name string, places ...int) error {
		all, err := catalog{session: c}.information(ctx, name)
		for _, row := range all.rows {
			var some []any
			for _, p := range places {
				some = append(some, row[p])
			}
			r.rows = append(r.rows, some)
		}
		return err
	}

	switch what {
	case "DATABASES":
		columns("Database")
		return r, info("schemata", 1)
	case "TABLES", "TABLE STATUS":
		database := c.database
		if len(names) > 0 {
			database = names[0]
		}
		if database == "" {
			return r, failure(1046, "3D000", "no database is selected: SHOW TABLES FROM gold, or USE gold")
		}

		r.columns = []string{"Tables_in_" + database}
		if full {
			r.columns = append(r.columns, "Table_type")
		}
		if what == "TABLE STATUS" {
			columns("Name Engine Version# Row_format Rows# Avg_row_length# Data_length# Max_data_length# Index_length# Data_free# " +
				"Auto_increment# Create_time " +
				"Update_time Check_time Collation Checksum# Create_options Comment")
		}

		all, err := c.tables(ctx)
		for _, t := range all {
			if !strings.EqualFold(t.database, database) {
				continue
			}
			row := make([]any, len(r.columns))
			row[0] = t.table

			switch {
			case what == "TABLE STATUS":
				row[1], row[14], row[17] = engine, collation, ""
			case full:
				row[1] = "BASE TABLE"
			}

			r.rows = append(r.rows, row)
		}

		return r, err
	case "COLUMNS":
		columns("Field Type Null Key Default Extra")
		if full {
			columns("Field Type Collation Null Key Default Extra Privileges Comment")
		}

		t, err := c.describe(ctx, names)
		for i, f := range t.fields {
			d := t.column(i)
			row := []any{f.Name, d[15], d[6], d[16], nil, ""}
			if full {
				row = []any{f.Name, d[15], d[14], d[6], d[16], nil, "", "select", d[19]}
			}
			r.rows = append(r.rows, row)
		}

		return r, err
	case "INDEX":
		columns("Table Non_unique# Key_name Seq_in_index# Column_name Collation Cardinality# Sub_part# Packed Null Index_type Comment " +
			"Index_comment Visible Expression")
		t, err := c.describe(ctx, names)
		for i, name := range t.key {
			r.rows = append(r.rows, []any{t.table, 0, primary, i + 1, name, nil, nil, nil, nil, "", "HASH", "", "", "YES", nil})
		}
		return r, err
	case "CREATE TABLE":
		r.columns = []string{"Table", "Create Table"}
		t, err := c.describe(ctx, names)
		var lines, key []string
		for _, f := range t.fields {
			line := "  " + quote(f.Name) + " " + typeName(declared(f))
			if !f.Nullable {
				line += " NOT NULL"
			} else if f.Type.Kind == schema.Timestamp || f.Type.Kind == schema.TimestampNTZ {
				line += " NULL"
			}
			lines = append(lines, line)
		}

		for _, name := range t.key {
			key = append(key, quote(name))
		}
		if len(key) > 0 {
			lines = append(lines, "  PRIMARY KEY ("+strings.Join(key, ",")+")")
		}
		r.rows = [][]any{{t.table, fmt.Sprintf("CREATE TABLE %s (\n%s\n) ENGINE=%s DEFAULT CHARSET=%s COLLATE=%s", quote(t.table),
			strings.Join(lines, ",\n"), engine, charset, collation)}}
		return r, err
	case "CREATE DATABASE", "CREATE SCHEMA":
		if len(names) == 0 {
			return r, failure(1064, "42000", "SHOW %s needs a name", what)
		}
		r.columns = []string{"Database", "Create Database"}
		r.rows = [][]any{{names[0], "CREATE DATABASE " + quote(names[0]) + " /*!40100 DEFAULT CHARACTER SET " + charset + " */"}}
		return r, nil
	case "VARIABLES":
		columns("Variable_name Value")
		r.rows = c.variables()
		return r, nil
	case "ENGINES":
		columns("Engine Support Comment Transactions XA Savepoints")
		return r, info("engines", 0, 1, 2, 3, 4, 5)
	case "CHARACTER SET":
		r.columns = []string{"Charset", "Description", "Default collation", "Maxlen#"}
		return r, info("character_sets", 0, 2, 1, 3)
	case "COLLATION":
		columns("Collation Charset Id# Default Compiled Sortlen# Pad_attribute")
		return r, info("collations", 0, 1, 2, 3, 4, 5, 6)
	case "PRIVILEGES":
		columns("Privilege Context Comment")
		r.rows = [][]any{{"Select", "Tables", "To retrieve rows from table"}}
		return r, nil
	case "GRANTS":
		r.columns = []string{"Grants for " + c.user + "@%"}
		tables, err := c.tables(ctx)
		r.rows = [][]any{{"GRANT USAGE ON *.* TO " + c.grantee()}}
		for _, t := range tables {
			r.rows = append(r.rows, []any{fmt.Sprintf("GRANT SELECT ON %s.%s TO %s", quote(t.database), quote(t.table), c.grantee())})
		}
		return r, err
	case "WARNINGS":
		columns("Level Code# Message")
		if c.warning != "" {
			r.rows = [][]any{{"Warning", 1105, c.warning}}
		}
		return r, nil
	case "PROCESSLIST":
		columns("Id# User Host db Command Time# State Info")
		r.rows = [][]any{{int(c.id), c.user, c.conn.RemoteAddr().String(), c.database, "Query", 0, "executing", nil}}
		return r, nil
	}

	return r, failure(1064, "42000", "SHOW %s is not supported; use DATABASES, TABLES, COLUMNS, CREATE TABLE, VARIABLES or GRANTS", what)
}

func (c *session) grantee() string { return quote(c.user) + "@`%`" }

// describe returns a table. names has its name, and then perhaps that of its database.
func (c *session) describe(ctx context.Context, names []string) (described, error) {
	if len(names) == 0 {
		return described{}, failure(1064, "42000", "the table name is missing")
	}
	t := place{c.database, names[0]}
	parts := names[:1]
	if len(names) > 1 {
		t.database = names[1]
		parts = []string{names[1], names[0]}
	}

	table, err := catalog{session: c}.Table(ctx, parts)
	if err != nil {
		return described{}, err
	}
	snap, err := table.Snapshot(ctx)
	if err != nil {
		return described{}, err
	}
	return describedAs(t, snap), nil
}

// variables returns the variables that tools read. Those that have a meaning here have their actual value, and the
// others MySQL's usual one.
func (c *session) variables() [][]any {
	list := []string{
		"auto_increment_increment", "1", "autocommit", "1", "character_set_client", charset, "character_set_connection", charset,
		"character_set_database", charset,
		"character_set_results", charset, "character_set_server", charset, "character_set_system", charset, "collation_connection",
		collation, "collation_database", collation,
		"collation_server", collation, "default_storage_engine", engine, "have_ssl", yes(c.server.TLS != nil), "hostname", "sluice",
		"init_connect", "",
		"interactive_timeout", fmt.Sprint(int(idleLimit.Seconds())), "license", "Apache-2.0", "lower_case_file_system", "OFF",
		"lower_case_table_names", "0",
		"max_allowed_packet", fmt.Sprint(maxCommand), "max_execution_time", fmt.Sprint(queryLimit.Milliseconds()), "net_buffer_length", "16384",
		"net_read_timeout", "30", "net_write_timeout", fmt.Sprint(int(slowclient.Grace.Seconds())), "performance_schema", "0",
		"protocol_version", "10", "query_cache_size", "0",
		"query_cache_type", "OFF", "read_only", "1", "server_id", "1", "socket", "", "sql_auto_is_null", "0",
		"sql_mode", c.mode.String(),
		"sql_safe_updates", "0", "sql_select_limit", "18446744073709551615", "system_time_zone", "UTC", "time_zone", "+00:00",
		"transaction_isolation", "REPEATABLE-READ",
		"transaction_read_only", "0", "tx_isolation", "REPEATABLE-READ", "tx_read_only", "0", "version", protocolName + c.server.Version,
		"version_comment", "Sluice",
		"version_compile_machine", "any", "version_compile_os", "any", "wait_timeout", fmt.Sprint(int(idleLimit.Seconds())),
	}

	var out [][]any
	for i := 0; i < len(list); i += 2 {
		out = append(out, []any{list[i], list[i+1]})
	}
	return out
}

func yes(b bool) string {
	if b {
		return "YES"
	}
	return "DISABLED"
}
