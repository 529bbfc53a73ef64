package mysql

import (
	"context"
	_ "embed"
	"encoding/json"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
)

//go:embed empty.txt
var emptyText string

// empty are the tables of information_schema, and the questions of SHOW, that never have a row here, with their columns.
var empty = func() map[string][]string {
	out := map[string][]string{}
	for line := range strings.Lines(emptyText) {
		name, columns, _ := strings.Cut(line, ":")
		out[name] = strings.Fields(columns)
	}
	return out
}()

// information returns a table of information_schema.
func (c catalog) information(ctx context.Context, name string) (relation, error) {
	if columns, ok := empty[informationSchema+"."+name]; ok {
		return relation{columns: columns}, nil
	}

	r := relation{}
	switch name {
	case "schemata":
		r.columns = strings.Fields("CATALOG_NAME SCHEMA_NAME DEFAULT_CHARACTER_SET_NAME DEFAULT_COLLATION_NAME SQL_PATH DEFAULT_ENCRYPTION")
		all, err := c.databases(ctx)
		for _, d := range all {
			r.rows = append(r.rows, []any{"def", d, charset, collation, nil, "NO"})
		}
		return r, err
	case "tables":
		r.columns = strings.Fields("TABLE_CATALOG TABLE_SCHEMA TABLE_NAME TABLE_TYPE ENGINE VERSION# ROW_FORMAT TABLE_ROWS# AVG_ROW_LENGTH# " +
			"DATA_LENGTH# " +
			"MAX_DATA_LENGTH# INDEX_LENGTH# DATA_FREE# AUTO_INCREMENT# CREATE_TIME UPDATE_TIME CHECK_TIME TABLE_COLLATION CHECKSUM# " +
			"CREATE_OPTIONS TABLE_COMMENT")
		all, err := c.tables(ctx)
		add := func(t place, kind string) {
			r.rows = append(r.rows, []any{"def", t.database, t.table, kind, engine, 10, "Dynamic", nil, nil, nil, nil, nil, nil, nil,
				nil, nil, nil, collation, nil, "", ""})
		}

		aliases := aliasesOf(all)
		for _, t := range all {
			add(t, "BASE TABLE")
			if alias, ok := aliases[t]; ok {
				add(alias, "ALIAS") // as in JDBC, so that tools that ask for tables and views do not show it twice
			}
		}

		return r, err
	case "columns":
		r.columns = strings.Fields("TABLE_CATALOG TABLE_SCHEMA TABLE_NAME COLUMN_NAME ORDINAL_POSITION# COLUMN_DEFAULT IS_NULLABLE DATA_TYPE " +
			"CHARACTER_MAXIMUM_LENGTH# CHARACTER_OCTET_LENGTH# NUMERIC_PRECISION# NUMERIC_SCALE# DATETIME_PRECISION# CHARACTER_SET_NAME " +
			"COLLATION_NAME " +
			"COLUMN_TYPE COLUMN_KEY EXTRA PRIVILEGES COLUMN_COMMENT GENERATION_EXPRESSION SRS_ID#")

		all, err := c.describeAll(ctx, c.asked)
		for _, t := range all {
			for i := range t.fields {
				r.rows = append(r.rows, t.column(i))
			}
		}

		return r, err
	case "statistics":
		r.columns = strings.Fields("TABLE_CATALOG TABLE_SCHEMA TABLE_NAME NON_UNIQUE# INDEX_SCHEMA INDEX_NAME SEQ_IN_INDEX# COLUMN_NAME " +
			"COLLATION CARDINALITY# SUB_PART# PACKED NULLABLE INDEX_TYPE COMMENT INDEX_COMMENT IS_VISIBLE EXPRESSION")
		all, err := c.describeAll(ctx, c.asked)
		for _, t := range all {
			for i, name := range t.key {
				r.rows = append(r.rows, []any{"def", t.database, t.table, 0, t.database, primary, i + 1, name, nil, nil, nil, nil, "", "HASH",
					"", "", "YES", nil})
			}
		}

		return r, err
	case "table_constraints":
		r.columns = strings.Fields("CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME TABLE_SCHEMA TABLE_NAME CONSTRAINT_TYPE ENFORCED")
		all, err := c.describeAll(ctx, c.asked)
		for _, t := range all {
			if len(t.key) > 0 {
				r.rows = append(r.rows, []any{"def", t.database, primary, t.database, t.table, "PRIMARY KEY", "YES"})
			}
		}
		return r, err
	case "key_column_usage":
		r.columns = strings.Fields("CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME TABLE_CATALOG TABLE_SCHEMA TABLE_NAME COLUMN_NAME " +
			"ORDINAL_POSITION# POSITION_IN_UNIQUE_CONSTRAINT# REFERENCED_TABLE_SCHEMA REFERENCED_TABLE_NAME REFERENCED_COLUMN_NAME")
		all, err := c.describeAll(ctx, c.asked)
		for _, t := range all {
			for i, name := range t.key {
				r.rows = append(r.rows, []any{"def", t.database, primary, "def", t.database, t.table, name, i + 1, nil, nil, nil, nil})
			}
		}
		return r, err
	case "engines":
		r.columns = strings.Fields("ENGINE SUPPORT COMMENT TRANSACTIONS XA SAVEPOINTS")
		r.rows = [][]any{{engine, "DEFAULT", "tables of the lake", "NO", "NO", "NO"}}
	case "character_sets":
		r.columns = strings.Fields("CHARACTER_SET_NAME DEFAULT_COLLATE_NAME DESCRIPTION MAXLEN#")
		r.rows = [][]any{{charset, collation, "UTF-8 Unicode", 4}}
	case "collations":
		r.columns = strings.Fields("COLLATION_NAME CHARACTER_SET_NAME ID# IS_DEFAULT IS_COMPILED SORTLEN# PAD_ATTRIBUTE")
		r.rows = [][]any{{collation, charset, 309, "Yes", "Yes", 1, "NO PAD"}}
	case "user_privileges":
		r.columns = strings.Fields("GRANTEE TABLE_CATALOG PRIVILEGE_TYPE IS_GRANTABLE")
		r.rows = [][]any{{"'" + c.user + "'@'%'", "def", "SELECT", "NO"}}
	case "keywords":
		r.columns = strings.Fields("WORD RESERVED#")
		for w := range strings.FieldsSeq("AND AS ASC BETWEEN CASE DESC DISTINCT ELSE FROM GROUP HAVING IN IS JOIN LEFT LIKE LIMIT NOT NULL " +
			"ON OR ORDER SELECT WHERE") {
			r.rows = append(r.rows, []any{w, 1})
		}
	case "global_variables", "session_variables":
		r.columns = strings.Fields("VARIABLE_NAME VARIABLE_VALUE")
		r.rows = c.variables()
	default:
		return r, failure(1109, "42S02", "information_schema has no table %q here", name)
	}

	return r, nil
}

const (
	charset   = "utf8mb4"
	collation = "utf8mb4_0900_bin" // texts are compared by their bytes
	engine    = "Delta"
	primary   = "PRIMARY" // the name of each primary key
)

// column returns a row of information_schema.columns.
func (t described) column(i int) []any {
	f := t.fields[i]
	f.Type = declared(f)
	full := typeName(f.Type)
	short, _, _ := strings.Cut(full, "(")
	row := []any{"def", t.database, t.table, f.Name, i + 1, nil, "YES", short, nil, nil, nil, nil, nil, nil, nil, full, "", "",
		"select", comment(f), "", nil}
	if !f.Nullable {
		row[6] = "NO"
	}
	if slices.Contains(t.key, f.Name) {
		row[16] = "PRI"
	}

	switch f.Type.Kind {
	case schema.String:
		row[8] = mostText
		row[9] = 4 * mostText
		row[13] = charset
		row[14] = collation
	case schema.Boolean, schema.Byte:
		row[10], row[11] = 3, 0
	case schema.Short:
		row[10], row[11] = 5, 0
	case schema.Integer:
		row[10], row[11] = 10, 0
	case schema.Long:
		row[10], row[11] = 19, 0
	case schema.Float:
		row[10] = 12
	case schema.Double:
		row[10] = 22
	case schema.Decimal:
		row[10], row[11] = f.Type.Precision, f.Type.Scale
	case schema.Timestamp, schema.TimestampNTZ:
		row[12] = 6
	}

	return row
}

// comment returns the comment of a column in the table.
func comment(f schema.Field) string {
	var text string
	if json.Unmarshal(f.Metadata["comment"], &text) != nil {
		return "" // there is none
	}
	return text
}
