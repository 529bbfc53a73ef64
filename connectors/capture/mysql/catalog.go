package mysql

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// tableInfo is a table as the catalogue has it.
type tableInfo struct {
	id        capture.TableID
	tableType string
	engine    string
	rows      int64
	created   int64 // in seconds since 1970, or 0
	columns   []columnInfo
	// primary has the columns of the index that identifies rows: the primary key or, without one, the first unique index that has no NULLs.
	primary []string
	index   string
}

// columnInfo is a column as the catalogue has it.
type columnInfo struct {
	column
	declared           string // such as "int(10) unsigned"
	charset, collation string
	generated          string // the expression
	hasDefault         bool
	identifies         bool
	readable           bool
}

func (t *tableInfo) column(name string) *columnInfo {
	if t == nil {
		return nil
	}
	if i := slices.IndexFunc(t.columns, func(c columnInfo) bool { return strings.EqualFold(c.name, name) }); i >= 0 {
		return &t.columns[i]
	}
	return nil
}

func (t *tableInfo) names() []string {
	out := make([]string, len(t.columns))
	for i := range t.columns {
		out[i] = t.columns[i].name
	}
	return out
}

// entry describes the table, without its Key and its Problem.
func (t *tableInfo) entry(empty *emptyColumns) capture.Entry {
	e := capture.Entry{ID: t.id, Stamp: t.stamp(empty), Rows: t.rows}
	for _, c := range t.columns {
		e.Columns = append(e.Columns, capture.EntryColumn{Name: c.name})
	}
	return e
}

func (t *tableInfo) hasConsistentReads() bool {
	return slices.Contains([]string{"innodb", "rocksdb"}, strings.ToLower(t.engine))
}

func (t *tableInfo) shape(o *capture.Options) (*capture.Table, []capture.Append, error) {
	columns := make([]column, len(t.columns))
	for i := range t.columns {
		columns[i] = t.columns[i].column
	}
	return newTable(o, t.id, columns, t.primary)
}

var (
	integerSizes = map[string]int{"tinyint": 1, "smallint": 2, "mediumint": 3, "int": 4, "bigint": 8}
	kinds        = map[string]kind{
		"decimal":            kindDecimal,
		"float":              kindFloat,
		"double":             kindDouble,
		"bit":                kindBit,
		"year":               kindYear,
		"date":               kindDate,
		"time":               kindTime,
		"datetime":           kindDatetime,
		"timestamp":          kindTimestamp,
		"enum":               kindEnum,
		"set":                kindSet,
		"json":               kindJSON,
		"vector":             kindVector,
		"uuid":               kindUUID,
		"inet4":              kindInet,
		"inet6":              kindInet,
		"point":              kindPoint,
		"binary":             kindBinary,
		"varbinary":          kindBinary,
		"tinyblob":           kindBinary,
		"blob":               kindBinary,
		"mediumblob":         kindBinary,
		"longblob":           kindBinary,
		"geometry":           kindGeometry,
		"linestring":         kindGeometry,
		"polygon":            kindGeometry,
		"multipoint":         kindGeometry,
		"multilinestring":    kindGeometry,
		"multipolygon":       kindGeometry,
		"geometrycollection": kindGeometry,
		"geomcollection":     kindGeometry,
	}
)

const columnFacts = "COLUMN_NAME, DATA_TYPE, COLUMN_TYPE, IS_NULLABLE, NUMERIC_PRECISION, COALESCE(NUMERIC_SCALE, DATETIME_PRECISION), " +
	"CHARACTER_SET_NAME, COLLATION_NAME, GENERATION_EXPRESSION, COLUMN_DEFAULT IS NOT NULL, COLUMN_DEFAULT, COLUMN_KEY, PRIVILEGES"

// parseColumn reads columnFacts.
func parseColumn(row []string, mariaDB bool) columnInfo {
	c := columnInfo{
		name:       row[0],
		kind:       kinds[row[1]],
		nullable:   row[3] == "YES",
		declared:   row[2],
		charset:    row[6],
		collation:  row[7],
		generated:  row[8],
		identifies: row[11] == "PRI",
		readable:   strings.Contains(row[12], "select"),
	}

	c.hasDefault = row[9] == "1" && (!mariaDB || row[10] != "NULL")
	c.size, _ = strconv.Atoi(row[4])
	c.scale, _ = strconv.Atoi(row[5])
	if size := integerSizes[row[1]]; size > 0 {
		c.kind = kindInteger
		c.size = size
		c.unsigned = strings.Contains(c.declared, "unsigned")
	}

	if c.kind == kindEnum || c.kind == kindSet {
		c.labels = parseLabels(c.declared)
	}
	return c
}

var labelUnescaper = strings.NewReplacer(`\\`, `\`, `\0`, "\x00", `\n`, "\n", `\r`, "\r")

// parseLabels returns the quoted texts of a type such as enum('a','b').
func parseLabels(declared string) (labels []string) {
	parts := strings.Split(declared, "'")
	for i := 1; i < len(parts); i += 2 {
		if label := labelUnescaper.Replace(parts[i]); i > 1 && parts[i-1] == "" { // a doubled quote
			labels[len(labels)-1] += "'" + label
		} else {
			labels = append(labels, label)
		}
	}
	return labels
}

// readTables returns those tables of a database that keep accepts, ordered by name. With a name it looks only for that table.
func readTables(ctx context.Context, c *conn, schema, name string, keep func(capture.TableID) bool) ([]*tableInfo, error) {
	where := " WHERE TABLE_SCHEMA = " + quoteText(schema)
	if name != "" {
		where += " AND TABLE_NAME = " + quoteText(name)
	}
	byID := map[capture.TableID]*tableInfo{}
	var tables []*tableInfo

	// each passes on the rows of a view that belong to a table. The server's comparison of names may ignore case.
	each := func(facts, view, rest string, do func(id capture.TableID, row []string)) error {
		rows, err := c.texts(ctx, "SELECT TABLE_SCHEMA, TABLE_NAME, "+facts+" FROM information_schema."+view+where+rest)
		for _, row := range rows {
			if id := (capture.TableID{Schema: row[0], Name: row[1]}); byID[id] != nil || view == "TABLES" {
				do(id, row[2:])
			}
		}

		if err != nil {
			return fmt.Errorf("read the catalog of database %s: %w", schema, err)
		}
		return nil
	}

	const tableFacts = "TABLE_TYPE, ENGINE, TABLE_ROWS, FLOOR(UNIX_TIMESTAMP(CREATE_TIME))"
	err := each(tableFacts, "TABLES", " AND TABLE_TYPE <> 'VIEW'", func(id capture.TableID, row []string) {
		if id.Schema == schema && keep(id) {
			byID[id] = &tableInfo{id: id, tableType: row[0], engine: row[1]}
			byID[id].rows, _ = strconv.ParseInt(row[2], 10, 64)
			byID[id].created, _ = strconv.ParseInt(row[3], 10, 64)
			tables = append(tables, byID[id])
		}
	})
	if err != nil || len(tables) == 0 {
		return nil, err
	}

	if err := each(columnFacts, "COLUMNS", " ORDER BY ORDINAL_POSITION", func(id capture.TableID, row []string) {
		byID[id].columns = append(byID[id].columns, parseColumn(row, c.mariaDB))
	}); err != nil {
		return nil, err
	}

	unique := map[capture.TableID]map[string][]string{}
	const inKeyOrder = " AND NON_UNIQUE = 0 ORDER BY SEQ_IN_INDEX"
	if err := each("INDEX_NAME, COLUMN_NAME", "STATISTICS", inKeyOrder, func(id capture.TableID, row []string) {
		if unique[id] == nil {
			unique[id] = map[string][]string{}
		}
		unique[id][row[0]] = append(unique[id][row[0]], row[1])
	}); err != nil {
		return nil, err
	}

	for _, t := range tables {
		t.chooseIndex(unique[t.id])
	}
	slices.SortFunc(tables, func(a, b *tableInfo) int { return a.id.Compare(b.id) })
	return slices.DeleteFunc(tables, func(t *tableInfo) bool { return len(t.columns) == 0 }), nil // dropped meanwhile
}

// chooseIndex finds the unique index whose columns the server treats as the primary key.
func (t *tableInfo) chooseIndex(unique map[string][]string) {
	t.primary = unique["PRIMARY"]
	if t.primary != nil {
		t.index = "PRIMARY"
		return
	}

	for name, columns := range unique {
		differs := func(c columnInfo) bool { return c.identifies != slices.Contains(columns, c.name) }
		if !slices.Contains(columns, "") && !slices.ContainsFunc(t.columns, differs) && (t.index == "" || name < t.index) {
			t.primary, t.index = columns, name
		}
	}
}

// readTable returns nil if the table does not exist, or is hidden from the user.
func readTable(ctx context.Context, c *conn, id capture.TableID) (*tableInfo, error) {
	tables, err := readTables(ctx, c, id.Schema, id.Name, func(found capture.TableID) bool { return found == id })
	if len(tables) == 0 {
		return nil, err
	}
	return tables[0], nil
}

var systemSchemas = []string{"information_schema", "performance_schema", "mysql", "sys", "mysql_innodb_cluster_metadata"}

// wants reports whether the source captures a table, judged by the last poll of the catalog.
func (d *database) wants(id capture.TableID) bool {
	var exists map[capture.TableID]bool
	if p := d.polled.Load(); p != nil {
		exists = p.exists
	}
	return d.wantsAmong(id, exists)
}

func (d *database) wantsAmong(id capture.TableID, exists map[capture.TableID]bool) bool {
	return !slices.Contains(systemSchemas, id.Schema) && d.o.Wants(id) && (!isScratch(id, exists) || d.o.IncludesByName(id))
}

// schemas returns the user's databases, whatever the lists say.
func (d *database) schemas(ctx context.Context) (names []string, err error) {
	rows, err := d.conn.texts(ctx, "SELECT SCHEMA_NAME FROM information_schema.SCHEMATA")
	for _, row := range rows {
		if !slices.Contains(systemSchemas, row[0]) {
			names = append(names, row[0])
		}
	}
	slices.Sort(names)
	return names, err
}

// selected returns the tables that the lists select, and adds all tables of the databases that it reads to exists.
func (d *database) selected(ctx context.Context, exists map[capture.TableID]bool) (all []*tableInfo, err error) {
	schemas, err := d.schemas(ctx)
	if err != nil {
		return nil, err
	}
	d.excluded = nil
	d.inventory = capture.Inventory{Schemas: slices.Concat(schemas, systemSchemas)}

	for _, schema := range schemas {
		if !d.o.Schemas.Matches(schema) && !d.o.Schemas.Excludes(schema) && !d.o.AddsIn(schema) {
			continue
		}

		tables, err := readTables(ctx, d.conn, schema, "", func(id capture.TableID) bool {
			exists[id] = true
			d.inventory.Tables = append(d.inventory.Tables, id)
			return d.o.Wants(id) || d.o.Excludes(id)
		})
		if err != nil {
			return nil, err
		}
		all = append(all, tables...)
	}

	for _, t := range all {
		if d.o.Excludes(t.id) && !isScratch(t.id, exists) {
			d.excluded = append(d.excluded, capture.Excluded{ID: t.id, As: t.id, Columns: t.names()})
		}
	}
	return slices.DeleteFunc(all, func(t *tableInfo) bool {
		return t.tableType == "SEQUENCE" || t.tableType == "TEMPORARY" || !d.wantsAmong(t.id, exists)
	}), nil
}

var _ capture.ExclusionLister = (*database)(nil)

// Excluded implements capture.ExclusionLister.
func (d *database) Excluded() []capture.Excluded { return d.excluded }

var _ capture.InventoryLister = (*database)(nil)

// Inventory implements capture.InventoryLister.
func (d *database) Inventory() capture.Inventory { return d.inventory }

var _ capture.NumberLister = (*database)(nil)

// TextNumbers implements capture.NumberLister.
func (d *database) TextNumbers(ctx context.Context) (map[capture.TableID][]string, error) {
	tables, err := d.selected(ctx, map[capture.TableID]bool{})
	if err != nil {
		return nil, err
	}

	columns := map[capture.TableID][]string{}
	for _, t := range tables {
		for _, c := range t.columns {
			sent, _ := c.encoding(d.o.Modes)
			if sent.IsTextNumber() && d.o.Columns.Matches(t.id.String()+"."+c.name) {
				columns[t.id] = append(columns[t.id], c.name)
			}
		}
	}

	return columns, nil
}

// Tables implements capture.Database.
func (d *database) Tables(ctx context.Context) ([]capture.Entry, error) {
	clock, err := d.conn.one(ctx, "SELECT UNIX_TIMESTAMP()")
	if err != nil {
		return nil, fmt.Errorf("read the server's time: %w", err)
	}

	p := &poll{created: map[capture.TableID]int64{}, exists: map[capture.TableID]bool{}}
	p.now, _ = strconv.ParseInt(clock[0], 10, 64)
	tables, err := d.selected(ctx, p.exists)
	if err != nil {
		return nil, err
	}

	end, err := readEnd(ctx, d.conn)
	if err != nil && !isUnavailable(err) { // Check reports that
		return nil, err
	}

	entries := make([]capture.Entry, len(tables))
	d.stamped = map[string]*tableInfo{}
	for i, t := range tables {
		e := t.entry(&d.empty)
		e.Key, e.Problem = d.judge(t)
		if e.Problem == nil && !end.logs(t.id.Schema) {
			e.Problem = &capture.Finding{
				Table: t.id,
				Text: fmt.Sprintf("the server does not log the changes of table %s: remove binlog_do_db "+
					"and binlog_ignore_db from its configuration file, and restart it", t.id),
			}
		}

		entries[i], d.stamped[e.Stamp] = e, t
		p.created[t.id] = t.created
	}

	p.end = end.commit()
	d.polled.Store(p)
	return entries, nil
}

// judge returns the key of a table's records, and why the table cannot be captured.
func (d *database) judge(t *tableInfo) ([]string, *capture.Finding) {
	key, err := d.o.KeyOf(t.id, t.names(), t.primary)
	problem := func(text, repair string) ([]string, *capture.Finding) {
		return key, &capture.Finding{Table: t.id, Text: fmt.Sprintf("table %s %s", t.id, text), Repair: repair}
	}
	alter := "ALTER TABLE " + quoteTable(t.id)

	denial := d.missingPrivilege(t, key)
	switch {
	case err != nil:
		return nil, &capture.Finding{Table: t.id, Text: err.Error()}
	case denial != nil:
		return key, denial
	case t.tableType == "SYSTEM VERSIONED":
		return problem("is system-versioned, so the binary log mixes its current rows with their history: add it to table.exclude.list", "")
	case slices.ContainsFunc(t.columns, func(c columnInfo) bool { return strings.HasSuffix(c.declared, "/* mariadb-5.3 */") }):
		return problem("has a time column in an old format, which the binary log does not describe", alter+" FORCE;")
	case len(key) == 0 && !t.hasConsistentReads():
		return problem("has no key, and its storage engine "+t.engine+" does not support consistent reads, so a snapshot could contain "+
			"duplicate rows", alter+" ENGINE=InnoDB;")
	}

	return key, nil
}
