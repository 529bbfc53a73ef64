package smt

import (
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // All nodes must know the same zones.

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// timezoneConverter is Debezium's TimezoneConverter. It takes the timestamps without a zone in a change event for local times of a zone,
// and replaces them with the same moments in UTC. Timestamps with a zone are stored as instants, which the conversion does not change.
//
// The whole event is called the envelope, and the rows before and after in it are its images.
type timezoneConverter struct {
	zone   *time.Location
	events *changeEvents
	// rules are those of include.list, or those of exclude.list if excludes is set.
	rules    map[zoneRule][]string
	excludes bool
	// keepsKey reports whether the key identifies rows. Its columns must then stay equal to it, since a delete may have nothing else.
	keepsKey bool
}

// zoneRule names the events whose fields an entry of a list selects. kind is topic, source, or empty for either.
type zoneRule struct{ kind, name string }

// zoneScope says which fields of an event are converted: those in the list, or those that are not.
type zoneScope struct {
	fields   []string
	excludes bool
}

func newTimezoneConverter(s settings, events *changeEvents) (stepFunc, error) {
	zone, ok := parseZone(s.get("converted.timezone"))
	if !ok {
		return nil, wrong("converted.timezone", "it must be a zone such as Europe/Berlin, or an offset such as +08:00")
	}
	included, excluded := list(s.get("include.list")), list(s.get("exclude.list"))
	if len(included) > 0 && len(excluded) > 0 {
		return nil, wrong("exclude.list", "it cannot be combined with include.list: remove one of the two")
	}

	z := &timezoneConverter{
		zone:     zone,
		events:   events,
		rules:    parseZoneRules(slices.Concat(included, excluded)),
		excludes: len(included) == 0,
		keepsKey: !hasPlainEvents(s.config),
	}
	// With a CDC format, the decoder has already taken the images out. With plain events, as in cdc.format=append, the row is the envelope
	// itself, and setting events.format requests a decoder that reads it a second time.
	if !hasPlainEvents(s.config) {
		return z.convertImages, nil
	}

	events.format = debeziumFormat
	return z.convertEnvelope, nil
}

// parseZone parses the name of a zone, or an offset.
func parseZone(name string) (*time.Location, bool) {
	for _, layout := range []string{"-07:00", "-07:00:00"} {
		if t, err := time.Parse(layout, name); err == nil {
			_, offset := t.Zone()
			return time.FixedZone(name, offset), true
		}
	}

	zone, err := time.LoadLocation(name)
	return zone, err == nil && name != "" && name != "Local"
}

// parseZoneRules returns the fields of each rule. An entry is [source:|topic:]NAME[:FIELD], and one without a kind has the previous one's.
//
// For example, source:orders:paid_at,users selects the field paid_at of the table orders, and all fields of the table users.
func parseZoneRules(entries []string) map[zoneRule][]string {
	rules, kind := map[zoneRule][]string{}, ""
	for _, entry := range entries {
		parts := strings.Split(entry, ":")
		if len(parts) > 1 && (parts[0] == "source" || parts[0] == "topic") {
			kind, parts = parts[0], parts[1:]
		}

		rule := zoneRule{kind, parts[0]}
		rules[rule] = append(rules[rule], parts[1:]...)
	}

	return rules
}

// scopeOf returns the fields to convert in the events of a table on a topic.
func (z *timezoneConverter) scopeOf(topic, table string) zoneScope {
	for _, rule := range []zoneRule{{"topic", topic}, {"source", table}, {"", topic}, {"", table}} {
		fields, isListed := z.rules[rule]
		switch {
		case !isListed:
		case len(fields) == 0: // the rule is about all fields
			return zoneScope{excludes: !z.excludes}
		default:
			return zoneScope{fields: fields, excludes: z.excludes}
		}
	}

	return zoneScope{excludes: z.excludes}
}

// has reports whether a field of the image before or after is converted.
func (s zoneScope) has(image, field string) bool {
	isListed := slices.ContainsFunc(s.fields, func(f string) bool { return f == field || f == image+"."+field })
	return isListed != s.excludes
}

// hasOfSource reports whether a field of the source block is converted. None is unless the list names that block.
func (s zoneScope) hasOfSource(field string) bool {
	namesSource := slices.ContainsFunc(s.fields, func(f string) bool { return strings.HasPrefix(f, "source.") })
	return namesSource && slices.Contains(s.fields, "source."+field) != s.excludes
}

// convertImages converts a change whose envelope a decoder has opened.
func (z *timezoneConverter) convertImages(c *connectors.Change) (bool, error) {
	// A change without Debezium's source block is left alone.
	if c.Kind != connectors.RowChange || c.Raw.Source == "" {
		return true, nil
	}

	scope := z.scopeOf(c.Topic(), c.Source.Table)
	c.Before.Values = z.converted(c, scope, "before", c.Before.Shape, c.Before.Values)
	c.After.Values = z.converted(c, scope, "after", c.After.Shape, c.After.Values)
	return true, nil
}

// convertEnvelope converts a change whose row is the envelope. Its structs do not tell which timestamps had a zone, but the decoder does.
func (z *timezoneConverter) convertEnvelope(c *connectors.Change) (bool, error) {
	if c.Kind != connectors.RowChange || c.After.Shape.Types == nil || !isEnvelope(c.After) {
		return true, nil
	}
	event := z.events.read(c.Record)
	if event == nil || event.Source == nil {
		return true, nil
	}

	scope, shape := z.scopeOf(c.Topic(), event.Source.Table), imageOf(event).Shape
	c.After.Values = slices.Clone(c.After.Values)
	for i, name := range c.After.Shape.Names {
		part, fields := &c.After.Values[i], c.After.Shape.Types[i].Fields
		switch {
		case part.State != connectors.Present || part.Kind != schema.Struct:
		case name == "source":
			*part = connectors.Nested(schema.Struct, z.convertedSource(scope, fields, part.Kids()))
		case (name == "before" || name == "after") && shape != nil && len(shape.Names) == len(fields):
			*part = connectors.Nested(schema.Struct, z.converted(c, scope, name, shape, part.Kids()))
		}
	}

	return true, nil
}

// converted returns the values of the image before or after with their local times in UTC.
func (z *timezoneConverter) converted(c *connectors.Change, scope zoneScope, image string, shape *connectors.Shape,
	values []connectors.Value) []connectors.Value {
	values = slices.Clone(values)
	for i := range values {
		if values[i].State != connectors.Present || !isLocalTime(shape, i) || !scope.has(image, shape.Names[i]) {
			continue
		}
		// In a table with a key, the key's columns are not converted, so that a later delete still finds the row.
		if (z.keepsKey || z.events.keyed) && c.Key.Shape.Index(shape.Names[i]) >= 0 {
			continue
		}
		values[i].Int -= z.localOffset(values[i].Int).Microseconds()
	}

	return values
}

// isLocalTime reports whether column i is a timestamp that was sent as a number, and so without a zone.
func isLocalTime(s *connectors.Shape, i int) bool {
	t := typeAt(s, i)
	return t != nil && (t.Kind == schema.TimestampNTZ || (t.Kind == schema.Timestamp && formAt(s, i) == connectors.FormMillis))
}

// sourceTimes are the units of the times in a source block.
var sourceTimes = map[string]time.Duration{"ts_ms": time.Millisecond, "ts_us": time.Microsecond, "ts_ns": time.Nanosecond}

// convertedSource returns the values of a source block with its times converted. As in Debezium, these go from UTC to local time.
func (z *timezoneConverter) convertedSource(scope zoneScope, fields []schema.Field, values []connectors.Value) []connectors.Value {
	values = slices.Clone(values)
	for i := range values {
		unit := sourceTimes[fields[i].Name]
		if unit == 0 || values[i].Kind != schema.Long || !scope.hasOfSource(fields[i].Name) {
			continue
		}
		seconds := schema.FloorDiv(values[i].Int, int64(time.Second/unit))
		values[i].Int += int64(z.offsetAt(time.Unix(seconds, 0)) / unit)
	}

	return values
}

func (z *timezoneConverter) offsetAt(t time.Time) time.Duration {
	_, seconds := t.In(z.zone).Zone()
	return time.Duration(seconds) * time.Second
}

// localOffset returns the offset of the zone at a local time, which is in microseconds. A time that a change of the clocks skips or
// repeats has the offset from before that change, as in Java.
//
// In Berlin, the 02:30 that is skipped in March has +01:00, and the 02:30 that occurs twice in October has +02:00.
func (z *timezoneConverter) localOffset(us int64) time.Duration {
	const day = 24 * time.Hour
	local := time.UnixMicro(us)

	// The offsets of a day earlier and a day later are the candidates. One fits if the zone has it at the instant that it results in.
	before, after := z.offsetAt(local.Add(-day)), z.offsetAt(local.Add(day))
	if z.offsetAt(local.Add(-before)) != before && z.offsetAt(local.Add(-after)) == after {
		return after
	}
	return before
}
