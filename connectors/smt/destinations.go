package smt

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/internal/text/spelling"
)

// maxTableName limits the length of a table's name that comes from a row, since it becomes the name of a directory.
const maxTableName = 200

const (
	routeFieldKey     = "iceberg.tables.route-field"
	operationFieldKey = "iceberg.tables.cdc-field"
)

// destinations applies destination.Rules to the changes that the transforms have left.
type destinations struct {
	destination.Rules
	fields   extractor
	patterns map[string]*regexp.Regexp
	// config has the properties for the steps after the transforms.
	config map[string]string
	tables map[string]*destinationTable
	chosen []*destinationTable // reused for each change
	// dropped has the sources that name no table.
	dropped sourceCache
}

// destinationTable is one table of destinations.
type destinationTable struct {
	name    string
	sources sourceCache
	// ids are the ID columns.
	ids []string
	// setKey is nil unless the table has its own key columns.
	setKey stepFunc
	// chain has the steps after the transforms. It is nil unless they differ between the tables.
	chain *Chain
}

// addDestinations compiles the rules of a connector that has any.
func (c *Chain) addDestinations(config map[string]string) error {
	if config[destination.Key] == "" {
		return nil
	}
	rules, err := destination.Parse(config[destination.Key])
	if err != nil {
		return err
	}

	d := &destinations{Rules: rules, patterns: map[string]*regexp.Regexp{}, config: maps.Clone(config), tables: map[string]*destinationTable{}}
	delete(d.config, destination.Key)
	delete(d.config, "transforms")
	for table, pattern := range rules.Patterns {
		d.patterns[table], err = whole(pattern)
		if err != nil {
			return err
		}
	}

	for table := range rules.Partitions { // so that a mistake is found before the first row
		if _, err := d.table(table); err != nil {
			return err
		}
	}
	c.destinations = d
	return nil
}

// table returns the table with a name.
func (d *destinations) table(name string) (t *destinationTable, err error) {
	if known := d.tables[name]; known != nil {
		return known, nil
	}
	name = strings.Clone(name)
	t = &destinationTable{name: name, ids: list(d.config[keysKey])}
	if keys := d.Keys.Of(name); len(keys) > 0 && len(t.ids) == 0 {
		t.ids = keys
		t.setKey, _ = newValueToKey(settings{config: map[string]string{"fields": strings.Join(keys, ",")}}) // there are fields
	}

	if d.Partitions != nil {
		config := maps.Clone(d.config)
		config[partitionKey] = strings.Join(d.Partitions.Of(name), ",")
		t.chain, err = New(config)
		if err != nil {
			return nil, err
		}
	}

	if len(d.tables) >= maxPlans {
		clear(d.tables)
	}
	d.tables[name] = t
	return t, nil
}

// sourceOf returns what the source of a change becomes in the table. It keeps the connector, which shows whether the row is from a
// database, and the origin.
func (t *destinationTable) sourceOf(s *connectors.Source) *connectors.Source {
	return t.sources.get(connectors.Source{Connector: s.Connector, Table: t.name, Origin: s.Origin})
}

// isKeyed reports whether the rows of a table replace each other.
func (d *destinations) isKeyed(t *destinationTable) bool {
	return d.Upserts && (len(t.ids) > 0 || d.UsesRecordKey)
}

// noTable is the source of a change that a transform has dropped before its tables were known.
var noTable = &connectors.Source{Connector: "append"}

// tablesOf returns the tables that get a change. The result is valid until the next call.
func (d *destinations) tablesOf(c *connectors.Change) ([]*destinationTable, error) {
	if d.RouteField == "" {
		return d.choose(d.Tables, nil)
	}

	row, isDynamic := imageOf(c), len(d.Tables) == 0
	value, hasRoute := d.fields.text(row, d.RouteField)
	switch {
	case hasRoute && isDynamic:
		if len(value) > maxTableName || slices.Contains(strings.Split(value, "."), "") {
			return nil, redact.Errorf("the field %s is %q, which is not a table name such as db.events", d.RouteField, redact.Value(value))
		}
		return d.choose([]string{strings.ToLower(value)}, nil)
	case hasRoute:
		return d.choose(d.Tables, &value)
	case c.Kind != connectors.TruncateTable:
		return nil, d.checkSpelling(row, strings.Split(d.RouteField, "."))
	case isDynamic:
		return nil, fmt.Errorf("a truncate has no field %s, so its tables are unknown and keep their rows: route by a field that the "+
			"transform adds, or list the tables", d.RouteField)
	}

	return d.choose(d.Tables, nil) // A truncate removes only the rows of its own source.
}

// choose returns the tables with some names. If route is not nil, their patterns must match it.
func (d *destinations) choose(names []string, route *string) ([]*destinationTable, error) {
	d.chosen = d.chosen[:0]
	for _, name := range names {
		if route != nil && (d.patterns[name] == nil || !d.patterns[name].MatchString(*route)) {
			continue
		}
		t, err := d.table(name)
		if err != nil {
			return nil, err
		}
		d.chosen = append(d.chosen, t)
	}

	return d.chosen, nil
}

// named returns the route field and the field with the operation, as far as they are set.
func (d *destinations) named() []Named {
	all := []Named{{Setting: routeFieldKey, Column: d.RouteField}, {Setting: operationFieldKey, Column: d.OperationField}}
	return slices.DeleteFunc(all, func(n Named) bool { return n.Column == "" })
}

// checkSpelling returns an error if a row lacks the route field at a path, but has a field with nearly that name. Any other row without a
// route is skipped, as in the Iceberg sink.
func (d *destinations) checkSpelling(row connectors.Row, path []string) error {
	name := path[0]
	i := column(row.Shape, name)
	if i < 0 {
		if meant := spelling.Nearest(name, row.Shape.Names, 1+len(name)/5); meant != "" {
			return fmt.Errorf("%s names the field %q, but the record has %q: correct the property", routeFieldKey, name, meant)
		}
		return nil
	}

	if len(path) == 1 || row.Values[i].State != connectors.Present {
		return nil
	}
	inner, ok := d.fields.members(row, i)
	if !ok {
		return nil
	}
	return d.checkSpelling(inner, path[1:])
}

// operation returns what a row does to a table with a key.
func (d *destinations) operation(c *connectors.Change) connectors.Op {
	if c.Op == connectors.Delete {
		return c.Op
	}

	letter := "U"
	if d.OperationField != "" {
		letter, _ = d.fields.text(c.After, d.OperationField)
		letter = strings.ToUpper(strings.TrimSpace(letter))
	}

	switch {
	case strings.HasPrefix(letter, "D"):
		return connectors.Delete
	case strings.HasPrefix(letter, "U") && c.Source.Origin == nil: // otherwise the envelope has set the operation
		return connectors.Update
	}
	return c.Op
}

// address makes a change one of a table with a key.
func (d *destinations) address(c *connectors.Change, t *destinationTable) error {
	c.Source = t.sourceOf(c.Source)
	switch c.Kind {
	case connectors.Tombstone:
		nameKey(c, t.ids)
		return nil
	case connectors.TruncateTable:
		c.After, c.Key = connectors.Row{}, connectors.Row{}
		return nil
	}

	if name := missingInDelete(c, t.ids); name != "" {
		return fmt.Errorf("the delete has only the source's key, and not the ID column %s, so its row is unknown: %s", name, sendBeforeImages)
	}

	c.Op = d.operation(c)
	if c.Op == connectors.Delete {
		c.Before, c.BeforeQuality = imageOf(c), connectors.BeforePartial
		c.After = connectors.Row{}
	} else if c.Before.IsZero() {
		c.BeforeQuality = connectors.BeforeNone
	}

	switch {
	case t.setKey != nil:
		_, err := t.setKey(c)
		return err
	case hasSourceKey(c): // It shows silver whether the ID columns identify the source's rows.
	case len(t.ids) > 0:
		c.Key = connectors.Row{}
	case c.Key.IsZero():
		return errors.New("the record has no key that could identify its row: set iceberg.tables.default-id-columns")
	}

	return nil
}

// hasSourceKey reports whether a change is from a database, and has a key whose values are all in its new row.
func hasSourceKey(c *connectors.Change) bool {
	if c.Source.Origin == nil || c.Key.IsZero() || c.After.IsZero() {
		return false
	}
	for i, v := range c.Key.Values {
		if !v.Equal(c.After.Get(c.Key.Shape.Names[i])) {
			return false
		}
	}
	return true
}

// nameKey takes the key of a tombstone for the ID column if each is a single one. Silver looks for the ID columns in any other key.
func nameKey(tombstone *connectors.Change, ids []string) {
	key := &tombstone.Key
	if len(ids) == 1 && len(key.Values) == 1 && key.Shape.Names[0] == namelessKey {
		key.Shape = &connectors.Shape{Names: ids}
	}
}

const sendBeforeImages = "have the source send complete before images " +
	"(REPLICA IDENTITY FULL in PostgreSQL, where docs/databases.md allows it)"

// missingInDelete returns one of some columns for which the source has made up the value in a delete, or "".
func missingInDelete(c *connectors.Change, columns []string) string {
	isDelete := c.Op == connectors.Delete || c.Before.IsZero() // ExtractNewRecordState may have rewritten it as a row
	if !isDelete || c.BeforeQuality != connectors.BeforeKeyOnly {
		return ""
	}

	row := imageOf(c)
	for _, name := range columns {
		i := column(row.Shape, name)
		if i < 0 || c.Key.IsZero() || column(c.Key.Shape, name) >= 0 {
			continue
		}

		// A transform may have renamed a column of the key, so the value decides.
		v := row.Values[i]
		isEmpty := v.State != connectors.Present || (v.Int == 0 && v.Str == "")
		if isEmpty && !slices.ContainsFunc(c.Key.Values, v.Equal) {
			return name
		}
	}

	return ""
}

// destinationsStep names the step in dead letters.
const destinationsStep = "iceberg.tables"

// distribute transforms a change, and finishes it for each table that gets it. The change becomes the one for the first table, and others
// has the rest. The tables for which silver.filter has dropped it come last, and get a Control that says so.
func (c *Chain) distribute(change *connectors.Change) (keep bool, others []connectors.Change, err error) {
	d, decoded := c.destinations, *change
	keep, err = c.transform(change, d.Upserts)
	switch {
	case err != nil:
		return false, nil, err
	case !keep:
		change.Source = c.sourceOfDropped(change)
		return false, nil, nil
	case change.Kind == connectors.Control, change.Kind == connectors.Tombstone && !d.Upserts:
		return false, nil, nil
	case change.Kind == connectors.Tombstone && d.RouteField != "":
		keep, err = c.finishUnrouted(change)
		return keep, nil, err
	}

	if c.watch != nil && change.Kind == connectors.RowChange {
		for _, n := range d.named() {
			d.fields.show(imageOf(change), n, c.watch)
		}
	}
	if d.isDeleteWithoutRoute(change) {
		keep, err = c.finishAsTombstone(change)
		return keep, nil, err
	}

	tables, err := d.tablesOf(change)
	if err != nil {
		return false, nil, refused(destinationsStep, err)
	}

	transformed := *change
	var dropped []connectors.Change
	keep = false
	for _, t := range tables {
		one := transformed
		gets, err := c.prepare(&one, &decoded, t)
		if err != nil {
			return false, nil, err
		}
		if !gets {
			continue
		}

		kept, err := cmp.Or(t.chain, c).finish(&one)
		switch {
		case err != nil:
			return false, nil, err
		case kept && keep:
			others = append(others, one)
		case kept:
			*change, keep = one, true
		default:
			marker := transformed
			marker.Source = one.Source
			drop(&marker)
			dropped = append(dropped, marker)
		}
	}

	// A filter or a table without a key leaves nothing of a delete, but its tombstone must still be recognized.
	leavesDelete := keep && change.Op == connectors.Delete
	if d.RouteField != "" && transformed.Op == connectors.Delete && len(tables) > 0 && !leavesDelete {
		d.skip(&transformed)
		dropped = append(dropped, transformed)
	}

	switch {
	case keep:
	case len(dropped) > 0:
		*change, dropped = dropped[0], dropped[1:]
	case len(tables) == 0 && change.Kind == connectors.RowChange:
		d.skip(change)
		change.ControlKind = connectors.Unrouted
	default:
		d.skip(change)
	}

	return keep, append(others, dropped...), nil
}

// sourceOfDropped returns the source of a change that a transform has dropped. Under a route field it keeps the origin, because the
// tombstones of that source table may pass the transform, and must not delete the rows of another.
func (c *Chain) sourceOfDropped(change *connectors.Change) *connectors.Source {
	d := c.destinations
	if d.RouteField == "" {
		return noTable
	}
	return d.dropped.get(connectors.Source{Connector: noTable.Connector, Origin: c.events.originOfDropped(change)})
}

// prepare makes a transformed change one of a table, and reports whether the table gets it. decoded is the change before the transforms.
func (c *Chain) prepare(change, decoded *connectors.Change, t *destinationTable) (gets bool, err error) {
	if c.destinations.isKeyed(t) {
		if err := c.destinations.address(change, t); err != nil {
			return false, refused(destinationsStep, err)
		}
		return true, nil
	}

	source := t.sourceOf(change.Source)
	if c.events.areOpened && c.destinations.Upserts { // The envelope was opened for tables with a key, and this one needs it as a row.
		*change = *decoded
		if gets, err := c.transform(change, false); !gets {
			return false, err
		}
	}

	change.Source = source
	change.Key = connectors.Row{}
	return change.Kind == connectors.RowChange, nil
}

// skip silences a change that no table gets. A delete keeps its operation, so that its tombstone is not taken for another table's.
func (d *destinations) skip(c *connectors.Change) {
	isDelete := d.Upserts && c.Kind == connectors.RowChange && d.operation(c) == connectors.Delete
	silence(c)
	if isDelete {
		c.Op = connectors.Delete
	}
}

// finishUnrouted finishes a tombstone, which cannot have the route field. Without a source, it goes to the tables that its topic feeds.
func (c *Chain) finishUnrouted(tombstone *connectors.Change) (keep bool, err error) {
	tombstone.Source = nil
	nameKey(tombstone, list(c.destinations.config[keysKey]))
	return c.finish(tombstone)
}

// isDeleteWithoutRoute reports whether the route field of a delete is absent, empty, or made up by the source.
func (d *destinations) isDeleteWithoutRoute(c *connectors.Change) bool {
	switch {
	case !d.Upserts || d.RouteField == "" || c.Kind != connectors.RowChange:
		return false
	case missingInDelete(c, []string{d.RouteField}) != "":
		return true
	case d.operation(c) != connectors.Delete:
		return false
	}

	// An empty route counts if it is the row's real value, or if nothing else could find the row.
	route, hasRoute := d.fields.text(imageOf(c), d.RouteField)
	takesEmpty := func(table string) bool { return d.patterns[table] != nil && d.patterns[table].MatchString("") }
	emptyCounts := (c.BeforeQuality == connectors.BeforeFull || c.Key.IsZero()) && slices.ContainsFunc(d.Tables, takesEmpty)
	return !hasRoute || (route == "" && !emptyCounts)
}

// finishAsTombstone turns a delete without a route into a tombstone with its record's key. Unlike a real tombstone, it keeps its position,
// and has a source, which names no table.
func (c *Chain) finishAsTombstone(change *connectors.Change) (keep bool, err error) {
	d := c.destinations
	if change.Key.IsZero() || d.operation(change) != connectors.Delete || contradictsKey(change) {
		return false, refused(destinationsStep, fmt.Errorf("the delete has no value in the route field %s, so its table is unknown and keeps "+
			"the row: send that field with each delete (REPLICA IDENTITY FULL in PostgreSQL, where docs/databases.md allows it)", d.RouteField))
	}

	change.Kind, change.Op = connectors.Tombstone, connectors.Delete
	change.Source = d.dropped.get(connectors.Source{Connector: change.Source.Connector, Origin: change.Source.Origin})
	change.Before, change.After = connectors.Row{}, connectors.Row{}
	change.BeforeQuality = connectors.BeforeNone
	nameKey(change, list(d.config[keysKey]))
	return c.finish(change)
}

// contradictsKey reports whether a change has another value in a column than its record's key has.
func contradictsKey(c *connectors.Change) bool {
	for i, inKey := range c.Key.Values {
		if v := imageOf(c).Get(c.Key.Shape.Names[i]); v.State == connectors.Present && v.Kind == inKey.Kind && !v.Equal(inKey) {
			return true
		}
	}
	return false
}
