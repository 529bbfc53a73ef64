package config

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
)

const (
	tablesKey     = "iceberg.tables"
	dynamicKey    = "iceberg.tables.dynamic-enabled"
	routeFieldKey = "iceberg.tables.route-field"
	cdcFieldKey   = "iceberg.tables.cdc-field"
	upsertKey     = "iceberg.tables.upsert-mode-enabled"
	autoCreateKey = "iceberg.tables.auto-create-enabled"
	evolveKey     = "iceberg.tables.evolve-schema-enabled"

	// tablePrefix begins the properties iceberg.table.NAME.SETTING.
	tablePrefix  = "iceberg.table."
	idColumns    = "id-columns"
	partitionBy  = "partition-by"
	routeRegex   = "route-regex"
	commitBranch = "commit-branch"

	// tablesDirectory has the silver tables, under their names in the catalog. Each connector has its own, since any row may name a table.
	tablesDirectory = "silver/${connector}/"
	// bronzeDirectory is the default of bronze.path. It lets several connectors read one topic, as they can in Kafka Connect.
	bronzeDirectory = "bronze/${connector}/${topic}"
)

// defaultKey returns the property that has a setting for the tables without their own.
func defaultKey(setting string) string { return "iceberg.tables.default-" + setting }

// tableKey returns the property that has a setting for a table, or for the empty name the default.
func tableKey(table, setting string) string {
	if table == "" {
		return defaultKey(setting)
	}
	return tablePrefix + table + "." + setting
}

// isTableSetting reports whether a property has the form iceberg.table.NAME.SETTING.
func isTableSetting(key string) bool {
	setting := key[strings.LastIndexByte(key, '.')+1:]
	return strings.HasPrefix(key, tablePrefix) && slices.Contains([]string{idColumns, partitionBy, routeRegex, commitBranch}, setting)
}

// directoryOf returns the tablesDirectory of a connector.
func directoryOf(connector string) string { return ResolvePath(tablesDirectory, "", nil, connector) }

// perTable returns the values of a setting of single tables, by table.
func (t *translation) perTable(setting string) map[string]string {
	values := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(t.given)) {
		rest, isOfTable := strings.CutPrefix(key, tablePrefix)
		table, isSetting := strings.CutSuffix(rest, "."+setting)
		if !isOfTable || !isSetting {
			continue
		}

		value := t.take(key)
		isListed := slices.ContainsFunc(t.rules.Tables, func(name string) bool { return name == table || strings.HasSuffix(name, "."+table) })
		switch {
		case len(t.rules.Tables) > 0 && !isListed:
			t.ignoreAs(rankMistake, key, tablesKey+" does not list "+table)
		case len(t.rules.Tables) == 0 && table != strings.ToLower(table):
			t.ignoreAs(rankMistake, key, "dynamic routing converts the names of tables to lower case")
		default:
			values[table] = value
		}
	}

	return values
}

// routes translates the properties that say which tables get a record.
func (t *translation) routes() {
	r := &t.rules
	r.Tables, r.RouteField = splitList(t.take(tablesKey)), t.take(routeFieldKey)
	switch isDynamic := t.isTrue(dynamicKey); {
	case isDynamic && len(r.Tables) > 0:
		t.refuse(tablesKey, "it cannot be combined with "+dynamicKey+"=true: remove one of the two")
	case isDynamic && r.RouteField == "":
		t.refuse(routeFieldKey, "dynamic routing needs the field that contains the name of the table")
	case !isDynamic && len(r.Tables) == 0:
		t.refuse(tablesKey, "list the tables, such as db.events, or set "+dynamicKey+"=true")
	}

	for i, name := range r.Tables {
		if slices.Contains(strings.Split(name, "."), "") || slices.Contains(r.Tables[:i], name) {
			t.refuse(tablesKey, "list each table once, as NAMESPACE.TABLE")
			break
		}
	}

	t.set("bronze.path", bronzeDirectory, "")
	t.props["silver.path"] = tablesDirectory + "${table}"
	if len(r.Tables) == 1 {
		t.props["silver.path"] = tablesDirectory + escapePath(r.Tables[0])
	}

	t.patterns()
	if _, continues := parseContinue(t.given[ContinueKey]); !continues {
		t.warn("Sluice creates its own tables from the beginning of the topics, and does not take over an existing one unless " + ContinueKey +
			" is true. If the catalog already has a table of the same name, set that, or rename the table, or choose another name")
	}
}

// warnOfDefaultNamespace says where the tables are published whose names may have no namespace.
func (t *translation) warnOfDefaultNamespace() {
	listsBareName := slices.ContainsFunc(t.rules.Tables, func(name string) bool { return !strings.Contains(name, ".") })
	if (listsBareName || t.isTrue(dynamicKey)) && t.given[sinkcatalog.TablesKey] == "" {
		t.warn("a table whose name has no namespace is published in the namespace default. To put all tables into another, set " +
			sinkcatalog.TablesKey + "=" + directoryOf(cmp.Or(t.given["name"], "CONNECTOR")) + "*:NAMESPACE.*")
	}
}

// patterns translates the regular expressions of static routing.
func (t *translation) patterns() {
	r, patterns := &t.rules, t.perTable(routeRegex)
	isStatic := r.RouteField != "" && len(r.Tables) > 0
	r.Patterns = map[string]string{}
	for _, table := range slices.Sorted(maps.Keys(patterns)) {
		switch _, err := compileFull(patterns[table]); {
		case !isStatic:
			t.ignoreAs(rankMistake, tableKey(table, routeRegex), "it needs both "+tablesKey+" and "+routeFieldKey)
		case err != nil:
			t.refuse(tableKey(table, routeRegex), "write a regular expression without lookarounds or backreferences: "+err.Error())
		default:
			r.Patterns[table] = patterns[table]
		}
	}

	for _, table := range r.Tables {
		if _, ok := patterns[table]; isStatic && !ok {
			t.warnAs(rankRows, "the table "+table+" gets no rows, because "+tableKey(table, routeRegex)+" is not set")
		}
	}
}

// listEntry matches up to a comma outside of parentheses.
var listEntry = regexp.MustCompile(`(?:\([^()]*\)|[^,])+`)

// lists returns a setting that is a list, for each table that has its own and as the default.
func (t *translation) lists(setting string) destination.Lists {
	values, lists := t.perTable(setting), destination.Lists{}
	values[""] = t.take(defaultKey(setting))
	for table, value := range values {
		lists[table] = nil
		for _, entry := range listEntry.FindAllString(value, -1) {
			lists[table] = append(lists[table], strings.TrimSpace(entry))
		}
	}
	return lists
}

// common returns the list that all tables have, and a property that sets it. ok is false if their lists differ.
func (t *translation) common(lists destination.Lists, setting string) (list []string, origin string, ok bool) {
	tables := t.rules.Tables
	if len(tables) == 0 {
		tables = slices.Sorted(maps.Keys(lists))
	}

	list, origin = lists.Of(tables[0]), defaultKey(setting)
	for _, name := range []string{tables[0][strings.LastIndexByte(tables[0], '.')+1:], tables[0]} { // the full name takes precedence
		if _, own := lists[name]; own {
			origin = tableKey(name, setting)
		}
	}

	return list, origin, !slices.ContainsFunc(tables, func(table string) bool { return !slices.Equal(lists.Of(table), list) })
}

// keys translates the properties that say whether records replace rows, and by which columns.
func (t *translation) keys(isTabular bool) {
	r, ids := &t.rules, t.lists(idColumns)
	columns, origin, isCommon := t.common(ids, idColumns)
	hasIDs := len(columns) > 0 || !isCommon
	r.OperationField = t.take(cdcFieldKey)
	r.Upserts = t.isTrue(upsertKey) || r.OperationField != ""
	r.UsesRecordKey = r.Upserts

	// Apache's sink documents ID columns as the primary key, but has no property for upserts.
	if hasIDs && !r.Upserts && !isTabular && t.given[upsertKey] == "" {
		r.Upserts = true
		t.warnAs(rankRows, "tables with ID columns keep one row for each key, whereas the Iceberg sink appends every record. To append, set "+
			upsertKey+"=false")
	}

	t.props["cdc.format"] = AppendFormat
	if !r.Upserts {
		if hasIDs {
			t.warnAs(rankRows, "the ID columns are ignored, because records are appended. To replace rows, set "+upsertKey+"=true")
		}
		return
	}

	t.props["cdc.format"] = destination.UpsertFormat
	switch {
	case t.given["silver.keys"] != "" || (hasIDs && isCommon):
		t.set("silver.keys", strings.Join(columns, ","), origin)
	case hasIDs:
		r.Keys = ids
		for _, table := range slices.Sorted(maps.Keys(ids)) {
			if strings.Contains(strings.Join(ids[table], ","), ".") {
				t.refuse(tableKey(table, idColumns), "nested ID columns must be the same for all tables: name top-level columns, or give the "+
					"table its own connector")
			}
		}
	default:
		t.warnAs(rankRows, "the key of each record identifies its row, because "+defaultKey(idColumns)+" is not set")
	}
}

// timeTransform matches the partition transforms that silver.partition.by has.
var timeTransform = regexp.MustCompile(`^(year|month|day|hour)s?\(\s*([^(),]+?)\s*\)$`)

// spreadingTransform matches the other partition transforms of Iceberg. Delta's readers could not use them to skip files.
var spreadingTransform = regexp.MustCompile(`^(bucket|truncate)\([^(),]+,[^(),]+\)$`)

// partitions translates the partition fields.
func (t *translation) partitions() {
	lists := t.lists(partitionBy)
	for _, table := range slices.Sorted(maps.Keys(lists)) {
		lists[table] = t.partitionEntries(tableKey(table, partitionBy), lists[table])
	}

	entries, origin, isCommon := t.common(lists, partitionBy)
	switch {
	case !isCommon && t.given["silver.partition.by"] == "":
		t.rules.Partitions = lists
	case !isCommon || len(entries) > 0:
		t.set("silver.partition.by", strings.Join(entries, ","), origin)
	}
}

// partitionEntries returns the entries of silver.partition.by for the partition fields that a property lists.
func (t *translation) partitionEntries(key string, fields []string) (entries []string) {
	for _, field := range fields {
		switch {
		case spreadingTransform.MatchString(field):
			t.warn(field + " in " + key + " is left out: the rows are the same, but they are not partitioned by it. To get such partitions, " +
				"list a column of silver.columns.computed instead, such as {'bucket': int(after.id) % 16}")
		case strings.ContainsAny(field, "()") && !timeTransform.MatchString(field):
			t.refuse(key, "Sluice partitions only by a column, or by its year, month, day or hour: remove "+field)
			return nil
		default:
			entries = append(entries, timeTransform.ReplaceAllString(field, "$1($2)"))
		}
	}

	return entries
}

// nestedColumns turns on column mapping if an ID column or a partition field is nested. Such a member is copied into a column that is
// named after its path, and PyIceberg cannot read a file that has this name both as a column and as the path of a member.
func (t *translation) nestedColumns() {
	var names strings.Builder
	names.WriteString(t.props["silver.keys"] + t.props["silver.partition.by"])
	for _, entries := range t.rules.Partitions {
		names.WriteString(strings.Join(entries, ","))
	}
	if strings.Contains(names.String(), ".") {
		t.set("silver.compatibility", "full", "")
	}
}

// tableSettings translates the properties for the creation and evolution of tables.
func (t *translation) tableSettings() {
	for table, branch := range t.perTable(commitBranch) {
		if branch != "" && branch != "main" {
			t.refuse(tableKey(table, commitBranch), onlyMain)
		}
	}

	switch creates, evolves := t.isTrue(autoCreateKey), t.isTrue(evolveKey); {
	case creates && !evolves && t.given["schema.evolution"] == "":
		t.set("schema.evolution.add", "ignore", evolveKey)
	case !creates:
		t.warn("Sluice creates each table that gets a row, and adds a column for each field, although " + autoCreateKey + " is not true. " +
			"To choose the columns and their types, set silver.columns.include and silver.columns.types")
	}

	properties, origin := map[string]string{}, ""
	for _, key := range slices.Sorted(maps.Keys(t.given)) { // write-props come last, and take precedence
		for _, prefix := range []string{"iceberg.tables.auto-create-props.", "iceberg.table.write-props.", "iceberg.tables.write-props."} {
			name, ok := strings.CutPrefix(key, prefix)
			if !ok {
				continue
			}
			if name = t.tableProperty(key, name); name != "" {
				properties[name], origin = t.given[key], key
			}
		}
	}

	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		pairs = append(pairs, name+"="+properties[name])
	}
	if len(pairs) > 0 {
		t.set(TablePropertiesKey, strings.Join(pairs, ","), origin)
	}
}

// tableProperty returns the name of the Delta property for the Iceberg table property that a key sets, or "" if there is none.
func (t *translation) tableProperty(key, name string) string {
	value := strings.ToLower(t.take(key))
	switch {
	case value == "":
	case name == "write.parquet.compression-codec":
		return "delta.parquet.compression.codec"
	case name == "write.format.default":
		if value != "parquet" {
			t.tolerate(key, "Sluice writes only Parquet")
		}
	case name == "format-version":
		if value != cmp.Or(t.given[sinkcatalog.FormatVersionKey], "2") {
			t.tolerate(key, sinkcatalog.FormatVersionKey+" sets the format version of new tables, which is 2 or 3")
		}
	case name == "write.data.path" || name == "write.metadata.path" || name == "location":
		t.refuse(key, "all files are stored in the lake: remove this property, and set lake.url")
	case hasAnyPrefix(name, "write.", "read.", "commit.", "history.", "gc."):
		t.ignore(key, "Sluice chooses the layout of the files, and maintains them itself")
	default:
		t.warn(key + " is stored in the Delta table, but not in the catalog")
		return name
	}

	return ""
}

// At returns the configuration of the silver table at a path, where the tables of one topic have ID columns and partitions of their own.
func (s *Sink) At(path string) *Sink {
	r := s.destinations
	if r == nil {
		return s
	}
	one := *s
	one.table = sinkcatalog.Unescape(strings.TrimPrefix(path, directoryOf(s.Name)))
	one.Raw = maps.Clone(s.Raw)

	if r.Partitions != nil {
		entries := r.Partitions.Of(one.table)
		one.SilverPartitionBy = period.Columns(entries)
		one.Raw["silver.partition.by"] = strings.Join(entries, ",")
	}

	if keys := r.Keys.Of(one.table); len(keys) > 0 && len(s.SilverKeys) == 0 {
		one.SilverKeys = keys
		one.Raw["silver.keys"] = strings.Join(keys, ",")
	}

	hasKey := r.UsesRecordKey || len(one.SilverKeys) > 0
	if r.Upserts && !hasKey { // It is the same table whether or not others have ID columns.
		one.Format = AppendFormat
		one.Raw["cdc.format"] = AppendFormat
	}
	return &one
}

// RoutesRows reports whether the rows of one topic may go to several tables that are chosen after the transforms, by the Iceberg sink's
// properties or by format.append.table.field.
func (s *Sink) RoutesRows() bool {
	return s.tableField() != "" || (s.destinations != nil && len(s.destinations.Tables) != 1)
}

// Routes returns a text that changes with the properties that choose the tables of a row, which may be none. It is empty unless the
// configuration is that of the Iceberg sink, or has format.append.table.field.
func (s *Sink) Routes() string {
	r := s.destinations
	if r == nil {
		return s.tableField()
	}
	return fmt.Sprintf("%q %q %q", slices.Sorted(slices.Values(r.Tables)), r.RouteField, r.Patterns) + s.SilverFilter
}

// CopiesRows reports whether the Iceberg sink's properties may send one row to several tables, and whether all tables then have the same
// rows and the same key.
func (s *Sink) CopiesRows() (copies, identical bool) {
	r := s.destinations
	copies = r != nil && len(r.Tables) > 1
	return copies, copies && r.RouteField == "" && r.Keys == nil
}

// Upserts reports whether the Iceberg sink's properties ask for records to replace the rows with the same key.
func (s *Sink) Upserts() bool { return s.destinations != nil && s.Format == destination.UpsertFormat }

// EnvelopeFormat returns the format of the change events that a transform replaces with their rows, or "" if none does.
func (s *Sink) EnvelopeFormat() string {
	for _, t := range s.Transforms {
		if format := destination.EnvelopeFormat(t.Class); format != "" {
			return format
		}
	}
	return ""
}
