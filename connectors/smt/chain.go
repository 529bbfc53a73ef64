package smt

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/internal/text/textfile"
)

const classPrefix = "org.apache.kafka.connect.transforms."

// Chain is a compiled list of transforms, together with the keys of silver that edit changes. The package comment has their order.
type Chain struct {
	tables   func(*connectors.Change)
	wrapped  []editor // hide the members of wrapped events
	steps    []step
	columns  []func(*connectors.Change) error // renames, lifted members and types
	periods  editor
	router   Router
	computed func(*connectors.Change) error
	filter   *filter
	members  []editor // hide nested members
	mask     editor
	typeMap  func(*connectors.Change) error
	keep     func(*connectors.Change)
	watch    func(Named, *connectors.Shape)
	// hasOnlyKey is nil unless deletes are soft.
	hasOnlyKey func(*connectors.Change) bool

	destinations *destinations // nil unless the connector has the Iceberg sink's configuration
	tableField   *tableField   // nil without format.append.table.field
	events       changeEvents
}

type step struct {
	alias string
	when  func(*connectors.Change) bool // nil: always
	do    func(*connectors.Change) (keep bool, err error)
	named []Named
}

// ConfigError is the error for a configuration key that cannot be compiled.
type ConfigError struct {
	Key string
	Err error
}

// Error implements error.
func (e *ConfigError) Error() string { return e.Key + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *ConfigError) Unwrap() error { return e.Err }

func wrong(key, format string, args ...any) error {
	return &ConfigError{Key: key, Err: fmt.Errorf(format, args...)}
}

// SupportedPredicates returns the classes of predicates that New accepts, without Kafka Connect's package name.
func SupportedPredicates() []string {
	return []string{"HasHeaderKey", "RecordIsTombstone", "TopicNameMatches"}
}

// CanRun reports whether a transform or predicate is supported. class includes its package name.
func CanRun(class string) bool {
	if name, ok := strings.CutPrefix(class, classPrefix+"predicates."); ok {
		return slices.Contains(SupportedPredicates(), name)
	}
	t := findTransform(class)
	return t != nil && class != t.simpleName()
}

// New compiles transforms.*, predicates.* and the keys of silver that edit changes in a
// connector's configuration, whose references must be resolved. If there are none, the chain is empty. The error joins
// a *ConfigError for each wrong key.
func New(config map[string]string) (*Chain, error) {
	var errs []error
	// fail adds prefix to the key that an error names. An error that names none is about the type.
	fail := func(prefix string, err error) {
		e, ok := errors.AsType[*ConfigError](err)
		if !ok {
			e = &ConfigError{Key: "type", Err: err}
		}
		errs = append(errs, &ConfigError{Key: prefix + e.Key, Err: e.Err})
	}

	predicates := map[string]predicate{}
	for _, alias := range list(config["predicates"]) {
		s := settings{config, "predicates." + alias + "."}
		p, err := newPredicate(s)
		if err != nil {
			fail(s.prefix, err)
		}
		predicates[alias] = p
	}

	c := &Chain{}
	for _, add := range []func(map[string]string) error{c.addTableRenames, c.addRenames, c.addLifts, c.addTypes, c.addPeriods,
		c.addHiddenMembers, c.addWrapped, c.addPayloads, c.addDestinations, c.addTableField} {
		if err := add(config); err != nil {
			fail("", err)
		}
	}

	for _, alias := range list(config["transforms"]) {
		s := settings{config, "transforms." + alias + "."}
		if err := c.add(alias, s, predicates); err != nil {
			fail(s.prefix, err)
		}
	}

	if strings.EqualFold(strings.TrimSpace(config["silver.delete.mode"]), "soft") {
		keys := list(config["silver.keys"])
		c.hasOnlyKey = func(change *connectors.Change) bool { return deletesByKey(change, keys) }
	}
	if columns := list(config[keepKey]); len(columns) > 0 {
		c.keep = newKeep(columns)
	}
	var err error

	if text := strings.TrimSpace(config[computedKey]); text != "" {
		c.computed, err = newComputed(text, len(list(config["silver.keys"])) > 0)
		if err != nil {
			fail("", err)
		}
	}

	if text := strings.TrimSpace(config[filterKey]); text != "" {
		c.filter, err = newFilter(text, len(list(config["silver.keys"])) > 0)
		if err != nil {
			fail("", err)
		}
	}

	if columns := list(config[maskKey]); len(columns) > 0 {
		c.mask, err = newHash(columns, config[saltKey])
		if err != nil {
			fail("", err)
		}
	}

	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return c, nil
}

// add compiles one transform.
func (c *Chain) add(alias string, s settings, predicates map[string]predicate) error {
	class, err := transformOf(s)
	if err != nil {
		return err
	}
	st := step{alias: alias, named: namedBy(s, class.naming)}
	var when func(topic string) bool
	negate := strings.EqualFold(s.get("negate"), "true")
	router := class.simpleName() == regexRouter

	if name := s.get("predicate"); name != "" {
		p, ok := predicates[name]
		switch {
		case !ok:
			return wrong("predicate", "there is no predicate %q", name)
		case p.of == nil:
			return nil // reported already
		case router && p.topic == nil:
			return wrong("predicate", "a RegexRouter selects the table for a whole topic, so its predicate can only be TopicNameMatches")
		}

		st.when, when = p.of, p.topic
		if negate {
			st.when = func(c *connectors.Change) bool { return !p.of(c) }
			when = func(topic string) bool { return !p.topic(topic) }
		}
	} else if negate {
		return wrong("negate", "negate is set without a predicate")
	}

	st.do, err = class.compile(s, &c.events)
	if err != nil {
		return err
	}
	if router {
		r, _ := newRoute(s) // it has just been compiled
		r.when = when
		c.router = append(c.router, r)
	}

	c.steps = append(c.steps, st)
	return nil
}

// Empty reports whether the chain changes nothing.
func (c *Chain) Empty() bool {
	if c == nil {
		return true
	}
	transforms := len(c.steps) > 0 || c.computed != nil
	hides := c.filter != nil || c.mask != nil || c.keep != nil || c.members != nil || c.wrapped != nil
	reshapes := c.columns != nil || c.periods != nil || c.typeMap != nil
	routes := c.tables != nil || c.destinations != nil || c.tableField != nil
	return !transforms && !hides && !reshapes && !routes
}

// NeedsBefore reports whether silver.filter uses before images, which decoders otherwise leave out if a merge needs
// none.
func (c *Chain) NeedsBefore() bool { return c != nil && c.filter != nil && c.filter.before }

// Router returns the effect of the transforms on topic names. It is safe for concurrent use.
func (c *Chain) Router() Router {
	if c == nil {
		return nil
	}
	return c.router
}

// Apply runs the chain on a change. keep is false if a Filter dropped the change, or if silver.filter did and the row
// cannot be in silver. An error is a *connectors.DecodeError of stage and class transform: the record is a dead letter.
func (c *Chain) Apply(change *connectors.Change) (keep bool, err error) {
	if c == nil {
		return true, nil
	}
	keep, _, err = c.apply(change)
	return keep, err
}

// apply is like Apply. If the change goes to several tables, others has its copies for all but the first.
func (c *Chain) apply(change *connectors.Change) (keep bool, others []connectors.Change, err error) {
	if c.destinations != nil {
		return c.distribute(change)
	}

	// A soft delete keeps the stored values if its old row has only the key. What the chain adds must not make that row look whole.
	columns := len(change.Before.Values)
	hadOnlyKey := c.hasOnlyKey != nil && c.hasOnlyKey(change)

	keep, err = c.transform(change, false)
	if !keep {
		if err == nil && c.tableField != nil {
			change.Source = noTable
		}
		return false, nil, err
	}

	if c.tableField != nil {
		if err := c.tableField.route(change, c.watch); err != nil {
			return false, nil, refused(TableFieldKey, err)
		}
	}

	keep, err = c.finish(change)
	if hadOnlyKey && len(change.Before.Values) > columns {
		change.BeforeQuality = connectors.BeforePartial
	}
	return keep, nil, err
}

// transform runs the steps up to and including the transforms. keyed is the value for changeEvents.keyed.
func (c *Chain) transform(change *connectors.Change, keyed bool) (keep bool, err error) {
	c.events.keyed = keyed
	record := change.Record
	defer func() { change.Record = record }() // a transform may add headers to a copy

	if c.tables != nil {
		c.tables(change)
	}
	for _, hide := range c.wrapped {
		if err := editImages(change, hide); err != nil {
			return false, refused("silver.columns", err)
		}
	}

	for i := range c.steps {
		s := &c.steps[i]
		if s.when != nil && !s.when(change) {
			continue
		}
		if c.watch != nil {
			s.show(change, c.watch)
		}

		keep, err := s.do(change)
		if err != nil && keyed && change.Kind == connectors.TruncateTable {
			continue // Its row only serves to choose the tables, and lacks the columns that the transform expects.
		}
		if err != nil {
			return false, refused("transforms."+s.alias, err)
		}
		if !keep {
			return false, nil
		}
	}

	return true, nil
}

// finish runs the steps after the transforms.
func (c *Chain) finish(change *connectors.Change) (keep bool, err error) {
	for _, edit := range c.columns {
		if err := edit(change); err != nil {
			return false, refused("silver.columns", err)
		}
	}

	if c.keep != nil {
		c.keep(change)
	}
	if c.computed != nil {
		if err := c.computed(change); err != nil {
			return false, refused(computedKey, err)
		}
	}
	if c.periods != nil {
		if err := editImages(change, c.periods); err != nil {
			return false, refused(partitionKey, err)
		}
	}

	if c.filter != nil {
		keep, err := c.filter.apply(change)
		if err != nil {
			return false, refused(filterKey, err)
		}
		if !keep {
			return false, nil
		}
	}

	for _, hide := range c.members {
		if err := editAll(change, hide); err != nil {
			return false, refused("silver.columns", err)
		}
	}

	if c.mask != nil {
		if err := editAll(change, c.mask); err != nil {
			return false, refused(maskKey, err)
		}
	}
	if c.typeMap != nil {
		if err := c.typeMap(change); err != nil {
			return false, refused(TypesKey, err)
		}
	}
	return true, nil
}

// deletesByKey reports whether a change is a delete whose old row counts as whole, but has only the record's key or some further columns.
func deletesByKey(c *connectors.Change, keys []string) bool {
	if c.Op != connectors.Delete || c.BeforeQuality != connectors.BeforeFull || c.Before.IsZero() {
		return false
	}

	if !c.Key.IsZero() {
		keys = slices.Concat(keys, c.Key.Shape.Names)
	}
	for i, name := range c.Before.Shape.Names {
		if c.Before.Values[i].State != connectors.Absent && spelling.Index(keys, name) < 0 {
			return false
		}
	}
	return true
}

// editImages edits both images of a change.
func editImages(c *connectors.Change, edit editor) error {
	return editRows(c, edit, &c.Before, &c.After)
}

// editKeys edits its key, and the other key of a key change.
func editKeys(c *connectors.Change, edit editor) error {
	if !c.HasHint() {
		return editRows(c, edit, &c.Key)
	}
	old, to := c.OldKey(), c.NewKey()
	err := editRows(c, edit, &c.Key, &old, &to)
	c.SetKeyHints(old, to)
	return err
}

// editAll edits its images and keys.
func editAll(c *connectors.Change, edit editor) error {
	if err := editImages(c, edit); err != nil {
		return err
	}
	return editKeys(c, edit)
}

func editRows(c *connectors.Change, edit editor, rows ...*connectors.Row) error {
	for _, r := range rows {
		if r.IsZero() {
			continue
		}
		out, err := edit(c, *r)
		if err != nil {
			return err
		}
		*r = out
	}

	return nil
}

func refused(what string, err error) error {
	return &connectors.DecodeError{Stage: connectors.StageTransform, Class: connectors.ClassTransform, Reason: what, Err: err}
}

type settings struct {
	config map[string]string
	prefix string
}

func (s settings) get(key string) string { return strings.TrimSpace(s.config[s.prefix+key]) }

func list(s string) []string { return textfile.List(s) }

// whole compiles a regular expression that must match the whole text, like Java's matches.
func whole(expr string) (*regexp.Regexp, error) { return regexp.Compile(`^(?:` + expr + `)$`) }

// predicate is a compiled predicate. topic decides by the topic's name alone; it is nil if the predicate needs the
// record.
type predicate struct {
	of    func(*connectors.Change) bool
	topic func(string) bool
}

func newPredicate(s settings) (predicate, error) {
	class := strings.TrimPrefix(s.get("type"), classPrefix+"predicates.")
	switch class {
	case "TopicNameMatches":
		re, err := whole(s.get("pattern"))
		if err != nil {
			return predicate{}, wrong("pattern", "%w", err)
		}
		return predicate{of: func(c *connectors.Change) bool { return re.MatchString(c.Topic()) }, topic: re.MatchString}, nil
	case "HasHeaderKey":
		name := s.get("name")
		if name == "" {
			return predicate{}, wrong("name", "name is missing")
		}
		return predicate{of: func(c *connectors.Change) bool {
			_, ok := c.Record.Header(name)
			return ok
		}}, nil
	case "RecordIsTombstone":
		// Kafka Connect also treats the text null, and a null beside a schema, as a null value.
		return predicate{of: func(c *connectors.Change) bool { return c.Record.Value == nil || c.Kind == connectors.Tombstone }}, nil
	}

	return predicate{}, fmt.Errorf("type %q is not built in; use one of %s", class, strings.Join(SupportedPredicates(), ", "))
}
