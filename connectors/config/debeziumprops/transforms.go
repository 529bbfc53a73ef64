package debeziumprops

import (
	"regexp"
	"slices"
	"strings"
)

// A sink understands the two transforms that are common in Debezium: one renames topics, and the other flattens events.
const (
	routerClass    = "org.apache.kafka.connect.transforms.RegexRouter"
	flattenerClass = "io.debezium.transforms.ExtractNewRecordState"
)

// ofTransforms matches the properties of transforms and predicates that a sink uses.
var ofTransforms = regexp.MustCompile(
	`^(transforms\.[^.]+\.(type|regex|replacement|predicate|negate|add\.fields|add\.headers|route\.by\.field)|` +
		`predicates\.[^.]+\.(type|pattern|name))$`)

// List returns the entries of a property whose entries contain no spaces.
func (c *Config) List(key string) []string {
	return strings.Fields(strings.ReplaceAll(c.Get(key), ",", " "))
}

func (c *Config) transformsOf(class string) []string {
	return slices.DeleteFunc(c.List("transforms"), func(alias string) bool { return c.Get("transforms."+alias+".type") != class })
}

// Routers returns the aliases of the transforms that rename topics.
func (c *Config) Routers() []string { return c.transformsOf(routerClass) }

// Flatteners returns the aliases of the transforms that replace an event with its row.
func (c *Config) Flatteners() []string { return c.transformsOf(flattenerClass) }

// Route returns the name that a topic has after Debezium's routers.
func (c *Config) Route(topic string) string {
	if c.Router == nil || topic == "" {
		return topic
	}
	return c.Router.Route(topic)
}

// UnknownTransform returns the alias of a transform after which a sink cannot tell which rows a topic should have, or "".
func (c *Config) UnknownTransform() string {
	for _, alias := range c.List("transforms") {
		onlyFlattens := slices.Contains(c.Flatteners(), alias) && c.Get("transforms."+alias+".route.by.field") == ""
		// A flattened event does not name its table, so nothing would show that a routed topic has the rows of several.
		onlyRenames := slices.Contains(c.Routers(), alias) && c.Router != nil && len(c.Flatteners()) == 0
		if !onlyFlattens && !onlyRenames {
			return alias
		}
	}
	return ""
}

// ValueChanger returns a property with which Debezium may change any value, or "".
func (c *Config) ValueChanger() string {
	for _, key := range []string{"converters", "post.processors"} {
		if c.Get(key) != "" {
			return key
		}
	}
	return ""
}

// countingFields are the fields of an event by which the rows of a snapshot are counted.
var countingFields = []string{"op", "ts_ms"}

const binlogFields = "source.file source.pos source.row source.gtid source.server_id"

// positionFields has the fields with an event's position in the log, by the result of Database.
var positionFields = map[string]string{
	"mysql":      binlogFields,
	"mariadb":    binlogFields,
	"postgresql": "source.sequence source.lsn",
	"sqlserver":  "source.commit_lsn source.change_lsn source.event_serial_no",
	"oracle":     "source.commit_scn source.txSeq source.scn",
}

// Database returns the package of the connector's class, such as postgresql or sqlserver.
func (c *Config) Database() string {
	name, _, _ := strings.Cut(strings.TrimPrefix(c.Get("connector.class"), "io.debezium.connector."), ".")
	return name
}

// MissingHeaders returns the property that Debezium needs so that flattened events can be counted, ordered and verified, with its new
// value. Both are empty if nothing is missing.
func (c *Config) MissingHeaders() (key, value string) {
	needed := slices.Concat(countingFields, []string{"source.ts_ms", "source.snapshot"}, strings.Fields(positionFields[c.Database()]))
	for _, alias := range c.Flatteners() {
		if len(c.leftOutBy(alias, needed)) > 0 {
			// The headers repeat add.fields, since a delete without a value would otherwise have only a part of its position.
			key := "transforms." + alias + ".add.headers"
			return key, strings.Join(append(c.List(key), without(needed, c.List(key))...), ",")
		}
	}
	return "", ""
}

// HasCountableRows reports whether the events show which snapshot they belong to.
func (c *Config) HasCountableRows() bool {
	return !slices.ContainsFunc(c.Flatteners(), func(alias string) bool { return len(c.leftOutBy(alias, countingFields)) > 0 })
}

// leftOutBy returns those of some fields that a flattener adds neither to the row nor to the headers.
func (c *Config) leftOutBy(alias string, fields []string) []string {
	return without(fields, append(c.List("transforms."+alias+".add.headers"), c.List("transforms."+alias+".add.fields")...))
}

// without returns the fields that a list does not name. In the list, lsn is short for source.lsn, but ts_ms is the envelope's own time.
func without(fields, list []string) []string {
	return slices.DeleteFunc(slices.Clone(fields), func(field string) bool {
		short := strings.TrimPrefix(field, "source.")
		return slices.Contains(list, field) || (short != "ts_ms" && slices.Contains(list, short))
	})
}
