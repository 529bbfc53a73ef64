package properties

import (
	"regexp"
	"slices"
	"strings"
)

const salt = "pepper"

// nameOf returns what the transforms make of the path of a source's column or member.
func (f features) nameOf(path string) string {
	if f["rename"] && path == "secret" {
		path = "tax_id"
	}
	if member, ok := strings.CutPrefix(path, "info."); ok && f["rename"] {
		path = "details." + member
	}
	if f["renames"] && path == "note" {
		path = "remark"
	}

	if f["hoist"] {
		path = "doc." + path
	}
	if f["flatten"] {
		path = strings.ReplaceAll(path, ".", "_")
	}
	return path
}

// hiddenPath returns the source's column or member that the scenario hides.
func (f features) hiddenPath() string {
	if f["member"] {
		return "info.pin"
	}
	return "secret"
}

// shownNames returns the names of all columns and members but one, after the transforms.
func (f features) shownNames(except string) (names []string) {
	for path := range f.withAdditions(f.sourceRow(action{}, 0, f["new-column"])) {
		if path != except {
			names = append(names, f.nameOf(path))
		}
	}

	if f["computed"] {
		names = append(names, "label")
	}
	slices.Sort(names)
	return names
}

type properties map[string]string

var columnReference = regexp.MustCompile(`<[\w.]+>`)

// configuration is a sink's properties while they are composed.
type configuration struct {
	features
	properties
}

// set adds properties in the form of feature.properties.
func (c configuration) set(text string) {
	text = columnReference.ReplaceAllStringFunc(text, func(name string) string { return c.nameOf(strings.Trim(name, "<>")) })
	for property := range strings.SplitSeq(text, ";") {
		if key, value, ok := strings.Cut(property, "="); ok {
			c.properties[key] = value
		}
	}
}

// derivedProperties follow from several features.
var derivedProperties = []struct {
	when       condition
	properties string
}{
	{"", "topics=" + strings.Join(topics, ",") + ";bronze.path=bronze/${connector}/${topic}"},
	{"lakehouse events", "cdc.format=append"},
	{"lakehouse rows|dms", "silver.keys=id"},
	{"lakehouse one-table", "silver.path=silver/${connector}/db.all"},
	{"lakehouse by-topic", "silver.path=silver/${connector}/${topic}"},
	{"lakehouse by-source", "silver.path=silver/${connector}/db.${table}"},
	{"lakehouse by-field", "silver.path=silver/${connector}/${table};format.append.table.field=<tenant>"},
	{iceberg, "iceberg.catalog.type=rest;iceberg.catalog.uri=http://" + catalogHost + ";iceberg.tables.auto-create-enabled=true;" +
		"iceberg.tables.evolve-schema-enabled=true"},
	{iceberg + " !events", "iceberg.tables.upsert-mode-enabled=true;iceberg.tables.default-id-columns=id"},
	{iceberg + " one-table", "iceberg.tables=db.all"},
	{iceberg + " by-source", "iceberg.tables.dynamic-enabled=true;iceberg.tables.route-field=<_cdc.source>"},
	{iceberg + " by-field", "iceberg.tables.dynamic-enabled=true;iceberg.tables.route-field=<tenant>"},
	{"unwrap-rewrite", "iceberg.tables.cdc-field=__op"},
	{"override !columns.new", "columns.new=allow"}, // Sluice would guess that one table continues the other.
}

const (
	connectPackage = "org.apache.kafka.connect.transforms."
	icebergPackage = "org.apache.iceberg.connect.transforms."
	unwrapClass    = "io.debezium.transforms.ExtractNewRecordState"
)

var transforms = []struct {
	when                  condition
	alias, class, options string
}{
	{iceberg + " !unwrap " + debezium, "open", icebergPackage + "DebeziumTransform", ""},
	{iceberg + " dms", "open", icebergPackage + "DmsTransform", ""},
	{"unwrap-tombstone", "open", unwrapClass, "add.fields=lsn"},
	{"unwrap-rewrite", "open", unwrapClass, "add.fields=op delete.tombstone.handling.mode=rewrite"},
	{"predicate", "drop", connectPackage + "Filter", "predicate=test"},
	{"extract", "extract", connectPackage + "ExtractField$Value", "field=body"},
	{"rename", "rename", connectPackage + "ReplaceField$Value", "renames=secret:tax_id,info:details"},
	{"cast", "cast", connectPackage + "Cast$Value", "spec=amount:string"},
	{"insert", "insert", connectPackage + "InsertField$Value", "static.field=site static.value=berlin"},
	{"hoist", "hoist", connectPackage + "HoistField$Value", "field=doc"},
	{"flatten", "flatten", connectPackage + "Flatten$Value", "delimiter=_"},
	{"router", "router", connectPackage + "RegexRouter", `regex=shop\.(.*) replacement=db.$1`},
	{"mask-field", "blank", connectPackage + "MaskField$Value", "fields=<secret> replacement=blank"},
}

// configure returns the properties of a sink with the features.
func (f features) configure() properties {
	c := configuration{f, properties{}}
	for _, one := range f.list() {
		c.set(one.properties)
	}
	for _, derived := range derivedProperties {
		if f.meet(derived.when) {
			c.set(derived.properties)
		}
	}

	if f.meet(iceberg + " partitions") {
		c.properties["iceberg.tables.default-partition-by"] = c.properties["silver.partition.by"]
		delete(c.properties, "silver.partition.by")
	}

	if f["avro"] {
		c.set(strings.ReplaceAll(avroProperties(""), " ", ";"))
	}

	c.addTransforms()
	if key, list := f.hidingList(); key != "" && !f["hides-late"] {
		c.properties[key] = list
	}
	if f["review"] {
		c.addApprovals()
	}
	return c.properties
}

func (c configuration) addTransforms() {
	var aliases []string
	for _, t := range transforms {
		if !c.meet(t.when) {
			continue
		}

		aliases = append(aliases, t.alias)
		for option := range strings.FieldsSeq("type=" + t.class + " " + t.options) {
			c.set("transforms." + t.alias + "." + option)
		}
	}

	c.properties["transforms"] = strings.Join(aliases, ",")
}

// addApprovals approves all columns but the one that the source adds later.
func (c configuration) addApprovals() {
	approved := []string{"*._*", "*.at_day*"}
	for _, name := range c.shownNames("late") {
		column, _, _ := strings.Cut(name, ".")
		approved = append(approved, "*."+column)
	}
	c.properties["columns.approved"] = strings.Join(slices.Compact(approved), ",")
}

// hidingList returns the property that hides a column, if there is one.
func (f features) hidingList() (key, list string) {
	list = f.nameOf(f.hiddenPath())
	switch {
	case f["typo"]:
		list += "s"
	case f.meet("record-path extract"):
		list = "body." + f.hiddenPath()
	case f["record-path"]:
		list = f.hiddenPath()
	}

	switch {
	case f["mask"]:
		key = "silver.columns.mask"
	case f["exclude"]:
		key = "silver.columns.exclude"
	case f["bronze-exclude"]:
		key = "bronze.columns.exclude"
	case f["include"]:
		key = "silver.columns.include"
		list = strings.Join(f.shownNames(f.hiddenPath()), ",")
	}

	if f["override"] {
		key = "topic.override." + topics[0] + "." + key
	}
	return key, list
}
