package properties

import (
	"math/rand/v2"
	"slices"
	"strings"
)

// condition is about the features of a scenario, as in "events|rows !split". All of its words must hold. A name may be that of a group.
type condition string

const (
	iceberg  = "apache|tabular"
	debezium = "debezium|debezium-schemas"
	database = debezium + "|dms|maxwell|goldengate|generic"
)

// feature is something that a configuration or its records may have.
type feature struct {
	name string
	// needs says where the feature has a meaning. It refers only to earlier groups. What Sluice does not allow is in refusals instead.
	needs condition
	// properties are separated by semicolons. <x> stands for the name that the source's column x has after the transforms.
	properties string
}

// group has features that exclude each other. A scenario has one of them with some probability.
type group struct {
	name     string
	percent  int
	features []feature
}

func single(percent int, name string, needs condition, properties string) group {
	return group{name, percent, []feature{{name, needs, properties}}}
}

var groups = []group{
	// The laws follow the advice of notices, in whose place an automatic rebuild would come. That has a law in package tabletask.
	{"class", 100, []feature{
		{"lakehouse", "", "connector.class=LakehouseSink;silver.rebuild.automatic=false"},
		{"apache", "", "connector.class=org.apache.iceberg.connect.IcebergSinkConnector;silver.rebuild.automatic=false"},
		{"tabular", "", "connector.class=io.tabular.iceberg.connect.IcebergSinkConnector;silver.rebuild.automatic=false"},
	}},
	{"format", 100, []feature{
		{"events", "", ""},
		{"rows", "", ""},
		{"debezium", "", ""},
		{"debezium-schemas", "", ""},
		{"dms", "", ""},
		{"maxwell", "lakehouse", ""},
		{"goldengate", "lakehouse", "cdc.absent=unchanged"},
		{"generic", "lakehouse", `cdc.format=generic;format.generic.mapping={"op": {"path": "op", "map": {"c": "insert", "u": "update", ` +
			`"d": "delete"}}, "table": {"path": "of", "split": "."}, "before": "old", "after": "new", "order": [{"path": "at", "type": "uint"}]}`},
	}},
	{"unwrap", 50, []feature{{"unwrap-tombstone", iceberg + " " + debezium, ""}, {"unwrap-rewrite", iceberg + " " + debezium, ""}}},
	single(50, "cdc-field", iceberg+" rows", "iceberg.tables.cdc-field=_op"),
	{"layout", 100, []feature{
		{"one-table", "", ""},
		{"by-topic", "lakehouse", ""},
		{"by-source", database + " !unwrap", ""},
		{"by-field", iceberg + "|events", ""},
		{"by-pattern", iceberg, "iceberg.tables=db.north,db.south;iceberg.tables.route-field=<tenant>;" +
			"iceberg.table.db.north.route-regex=.*north;iceberg.table.db.south.route-regex=.*south"},
		{"copies", iceberg, "iceberg.tables=db.all,db.all_copy"},
	}},

	// The records.
	single(25, "shared-topic", database+" !by-topic", ""),
	single(30, "tenant-per-source", "by-field|by-pattern", ""), // so that tenants have rows with the same ID
	{"key-only-deletes", 65, []feature{{"null-fillers", debezium + "|cdc-field", ""}, {"empty-fillers", debezium + "|cdc-field", ""}}},
	single(50, "tombstones", debezium+"|cdc-field", ""),
	single(25, "repeats", debezium+"|goldengate|generic", ""),
	single(50, "large-values", debezium+" key-only-deletes", "unavailable.value.placeholder="+placeholder),
	single(30, "older-rows", debezium, ""),
	single(15, "misfits", "!debezium-schemas", ""),
	single(12, "junk", "", "errors.tolerance=all"),
	single(25, "new-column", "", "schema.evolution=evolve"),
	single(35, "namesakes", "", ""),
	{"split", 35, []feature{{"split-array", "events", "format.append.split=array"}, {"split-member", "events", "format.append.split=batch"}}},

	// The transforms, in their order.
	single(35, "extract", "events|rows", ""),
	single(20, "rename", "", ""),
	single(12, "cast", "", ""),
	single(12, "insert", "", ""),
	single(15, "hoist", "events", ""),
	single(20, "flatten", "", ""),
	single(30, "router", "by-topic", ""),

	// The tables.
	single(45, "no-bronze", "", "bronze.enabled=false"),
	single(30, "keys", "lakehouse|events", "silver.keys=<id>"),
	single(12, "sequence", "!rows !key-only-deletes", "silver.sequence.by=<rev>"),
	single(20, "scd2", "", "silver.scd.type=2"),
	{"delete-mode", 25, []feature{{"soft", "", "silver.delete.mode=soft"}, {"ignore", "", "silver.delete.mode=ignore"}}},
	single(25, "filter", "", "silver.filter=after.<state> != 'draft'"),
	single(15, "computed", "", "silver.columns.computed={'label': string(after.<state>) + '!'}"),
	single(15, "types", "", "silver.columns.types=<rev>:integer"),
	single(12, "renames", "!hoist", "silver.columns.renames=note:remark"),
	single(35, "structs", "", "silver.json.nested=struct"),
	{"partitions", 40, []feature{{"by-value", "", "silver.partition.by=<state>"}, {"by-day", "", "silver.partition.by=day(<at>)"}}},
	single(30, "retention", "", "silver.retention.ms=2592000000;silver.retention.column=<at>"),
	single(25, "metadata", "events", "format.append.metadata=key,offset"),
	{"storage", 35, []feature{
		{"copy-on-write", "", "silver.merge.mode=copy-on-write"},
		{"change-feed", "", "silver.change.data.feed=true"},
		{"column-mapping", "", "silver.compatibility=full"},
	}},

	// What is hidden, and how.
	{"hiding", 70, []feature{
		{"mask", "", "silver.columns.mask.salt=" + salt},
		{"exclude", "", ""},
		{"include", "", ""},
		{"bronze-exclude", "", ""},
		{"mask-field", "!hoist", ""},
	}},
	single(40, "record-path", "bronze-exclude extract|rename|hoist|flatten", ""),
	single(35, "member", "hiding !mask-field", ""),
	single(20, "secret-key", "mask|bronze-exclude !member !rename by-topic "+debezium, ""),
	single(30, "override", "hiding !mask-field by-topic", ""),
	{"columns.new", 70, []feature{{"allow", "", "columns.new=allow"}, {"review", "!hoist", "columns.new=review"}}},

	// What the operator does.
	{"mistake", 25, []feature{
		{"typo", "mask|exclude !member !hoist !secret-key !review", ""},
		{"hides-late", "mask|exclude|bronze-exclude !secret-key !review", ""},
		{"lifts-filter", "filter !no-bronze", ""},
	}},
	{"interruption", 40, []feature{{"restart", "", ""}, {"reboot", "", ""}, {"rebuild", "", ""}}},
	{"road", 50, []feature{
		{"fresh-load", "!no-bronze", ""},
		{"with-bronze", "no-bronze", ""},
		{"as-lakehouse", iceberg + " one-table|by-source|by-field !by-field|events !cdc-field", ""},
	}},

	// A group at the end leaves the other features of each seed as they are.
	single(50, "keyless", "lakehouse "+debezium+" !key-only-deletes !repeats !older-rows !misfits !keys !sequence !scd2 !delete-mode "+
		"!secret-key !mistake !review", ""),
	single(15, "predicate", "events", "predicates=test;predicates.test.name=test;"+
		"predicates.test.type="+connectPackage+"predicates.HasHeaderKey"),
	single(50, "sorted", "events !hoist|flatten|structs", "silver.sort.by=<state>,<id> desc"),
	single(60, "avro", "events|rows|debezium !misfits !split", ""),
	single(80, "erases", "one-table|by-topic !hiding !extract !rename !hoist !review !keyless !road|fresh-load", ""),
	{"fault", 75, []feature{
		{"forgets-converter", "avro !erases !mistake", ""},
		{"wrong-registry", "avro !erases !mistake", ""},
		{"late-schema", "avro !mistake", ""},
		{"wrong-format", "lakehouse " + debezium + "|dms|maxwell !avro !erases !mistake", ""},
	}},
	single(50, "retries-late", "fault !events|!keys", ""), // Of the events with one key, a table keeps the first that it gets.
	single(60, "load-time", "!no-bronze", "silver.load.time=true"),
}

// weights make some features more likely than the others of their group.
var weights = map[string]int{
	"lakehouse":        2,
	"events":           4,
	"rows":             2,
	"debezium":         2,
	"debezium-schemas": 2,
	"by-topic":         2,
	"bronze-exclude":   2,
	"mask":             2,
	"as-lakehouse":     3,
	"by-day":           2,
}

// features has the names of a scenario's features, and those of their groups.
type features map[string]bool

func featuresOf(names []string) features {
	f := features{}
	for _, g := range groups {
		for _, one := range g.features {
			if slices.Contains(names, one.name) {
				f[one.name], f[g.name] = true, true
			}
		}
	}
	return f
}

func (f features) meet(c condition) bool {
	for word := range strings.FieldsSeq(string(c)) {
		holds := false
		for choice := range strings.SplitSeq(word, "|") {
			name, isNegated := strings.CutPrefix(choice, "!")
			holds = holds || f[name] != isNegated
		}
		if !holds {
			return false
		}
	}

	return true
}

func (f features) list() (list []feature) {
	for _, g := range groups {
		for _, one := range g.features {
			if f[one.name] {
				list = append(list, one)
			}
		}
	}
	return list
}

func (f features) names() (names []string) {
	for _, one := range f.list() {
		names = append(names, one.name)
	}
	return names
}

func (f features) with(name string) features { return featuresOf(append(f.names(), name)) }

func (f features) without(names ...string) features {
	return featuresOf(slices.DeleteFunc(f.names(), func(name string) bool { return slices.Contains(names, name) }))
}

// makeSense reports whether a seed could have drawn the features.
func (f features) makeSense() bool {
	return f.meet("class format layout") && !slices.ContainsFunc(f.list(), func(one feature) bool { return !f.meet(one.needs) })
}

// refusal returns the condition under which Sluice refuses the features, or "".
func (f features) refusal() condition {
	if i := slices.IndexFunc(refusals, f.meet); i >= 0 {
		return refusals[i]
	}
	return ""
}

// drawFeatures returns the features of a seed. Few seeds may have a combination that is refused, since that tests little.
func drawFeatures(seed uint64) features {
	r := rand.New(rand.NewPCG(seed, 1))
	mayBeRefused := r.IntN(30) == 0
	f := features{}

	for _, g := range groups {
		if r.IntN(100) >= g.percent {
			continue
		}

		var choices []string
		for _, one := range g.features {
			if f.meet(one.needs) {
				choices = append(choices, slices.Repeat([]string{one.name}, max(1, weights[one.name]))...)
			}
		}
		if len(choices) == 0 {
			continue
		}

		name := choices[r.IntN(len(choices))]
		f[name], f[g.name] = true, true
		if !mayBeRefused && f.refusal() != "" {
			f[name], f[g.name] = false, false
		}
	}

	return f
}
