package smt

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/internal/derived"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/period"
)

// A rebuild without bronze applies the present configuration to a table's own rows. Their TransformConfig tells which steps must not run a
// second time.

// keepsMasksKey is set in the configuration of the masks for values that may be hashes already. It is not a property of connectors.
const keepsMasksKey = "keeps masks"

// isMask reports whether a value has the form of a mask.
func isMask(v connectors.Value) bool {
	isOther := func(r rune) bool { return (r < '0' || r > '9') && (r < 'a' || r > 'f') }
	return v.Kind == schema.String && len(v.Str) == 64 && !strings.ContainsFunc(v.Str, isOther)
}

// Stored is a chain for the rows of an appended table. It runs the steps after the transforms, as far as the rows have not had them. Like a
// Chain, it is owned by one goroutine.
type Stored struct {
	chain *Chain
	// outdated has the derived columns that are removed, and lifted those that are copied from their members again.
	outdated, lifted []string
	// added has the columns that are not from the event.
	added []string
	// metadata has the columns of format.append.metadata that are filled.
	metadata []props.MetadataColumn

	// These cache the shapes, or lists of columns, of the edited rows. found has a 1 for each column that withoutDerived keeps.
	kept, extended, wrappers, rewrapped variants
	found                               []byte
}

// NewStored compiles a configuration for rows that were made by a TransformConfig. mayBeMasked has further columns whose values may be
// hashes.
func NewStored(config map[string]string, had TransformConfig, mayBeMasked []string) (*Stored, error) {
	now := TransformConfigOf(config)
	todo := had.stepsTo(now)
	if len(todo.missing) > 0 {
		return nil, errors.New("the rows " + todo.missing[0].Text)
	}

	// A hash that is hashed again would no longer equal the mask of the same value in new rows. So the columns that may have hashes get a
	// step that leaves those alone.
	var masked, unmasked []string
	for _, name := range now.Masks {
		if now.lists(slices.Concat(had.Masks, mayBeMasked), name) {
			masked = append(masked, name)
		} else {
			unmasked = append(unmasked, name)
		}
	}

	config = maps.Clone(config)
	delete(config, lakeformat.GeneratedColumnsKey) // The rows have these columns, perhaps for another time zone.
	config[filterKey] = strings.Join(todo.conditions, " && ")
	config[partitionKey] = strings.Join(todo.partitions, ",")
	config[storedPeriodsKey] = strings.Join(periodColumns(had.Partitions), ",")
	config[computedKey] = "{" + strings.Join(todo.computed, ", ") + "}"
	config[TypesKey] = typesOfStored(had, now, todo.final)
	chain, err := New(config)
	if err != nil {
		return nil, err
	}
	if err := chain.splitMasks(config, masked, unmasked); err != nil {
		return nil, err
	}

	s := &Stored{chain: chain, outdated: todo.outdated, added: slices.Concat(todo.final, period.Columns(had.Partitions))}
	for _, path := range slices.Concat(had.Lifted, now.Lifted) {
		if !had.leavesOut(path) {
			s.lifted = append(s.lifted, path)
		}
	}
	for _, c := range computedOf(had.Computed) {
		s.added = append(s.added, c.name)
	}

	for _, column := range had.metadataBeyond(now) {
		s.outdated = append(s.outdated, column.Name)
	}
	for _, column := range now.metadataBeyond(had) {
		if _, isStored := storedParts[column.Part]; isStored {
			s.metadata = append(s.metadata, column)
		}
	}

	for _, column := range now.metadataBeyond(TransformConfig{}) {
		s.added = append(s.added, column.Name)
	}
	s.added = slices.DeleteFunc(s.added, func(name string) bool { return name == wrapperColumn })
	return s, nil
}

// typesOfStored returns silver.columns.types without the entries for the hashes and final columns of the rows. Those entries describe the
// values from which these were made.
//
// A final column is a derived one that is kept as it is stored. If had is Unsure, some rows may predate its masks and still need the types.
func typesOfStored(had, now TransformConfig, final []string) string {
	types, _ := ParseTypes(now.Types)
	var entries []string
	for _, t := range append(types, UnionEntries(now.Types)...) {
		isHash := !had.Unsure && now.lists(had.Masks, t.Column)
		if !isHash && !hasName(final, t.Column) {
			entries = append(entries, t.Text)
		}
	}

	return strings.Join(entries, ",")
}

// splitMasks compiles the steps that hide values again, so that they leave the hashes in some columns as they are.
func (c *Chain) splitMasks(config map[string]string, masked, unmasked []string) error {
	c.wrapped, c.members, c.mask = nil, nil, nil
	config = maps.Clone(config)
	delete(config, metadataKey) // Stored.hideWrapped passes the one column.

	config[maskKey] = strings.Join(unmasked, ",")
	if err := errors.Join(c.addHiddenMembers(config), c.addWrapped(config), c.addPayloads(config)); err != nil {
		return err
	}
	if len(unmasked)+len(masked) == 0 {
		return nil
	}

	config[maskKey] = strings.Join(masked, ",")
	config[keepsMasksKey] = "true"
	if err := errors.Join(c.addWrapped(config), c.addPayloads(config)); err != nil {
		return err
	}

	members := newMemberEditor(masking, masked)
	members.delimiters = derived.Delimiters(config)
	members.hash = &hasher{salt: config[saltKey]}
	members.keepsMasks = true

	maskAll, err := newHash(unmasked, config[saltKey])
	if err != nil {
		return err
	}
	maskOthers, err := newHash(masked, config[saltKey])
	c.members = append(c.members, members.edit, maskAll, keepingMasks(maskOthers))
	return err
}

// keepingMasks returns a mask of columns that leaves hashes as they are.
func keepingMasks(mask editor) editor {
	return func(c *connectors.Change, r connectors.Row) (connectors.Row, error) {
		out, err := mask(c, r)
		if err != nil {
			return r, err
		}

		for i, v := range r.Values {
			if isMask(v) && out.Values[i].Str != v.Str {
				out.Values[i] = v
			}
		}

		// A value that does not fit its column's type is stored as a rescued text, so a hash may be there too.
		for _, x := range r.Rescued() { // The column was not text when it got its mask.
			if v := connectors.Text(x.Text); isMask(v) && isMask(out.Values[x.Column]) {
				out.Values[x.Column] = v
			}
		}
		return out, nil
	}
}

// Apply runs the steps on a change whose After is a stored row. It reports whether the row passes the filter.
func (s *Stored) Apply(change *connectors.Change) (keep bool, err error) {
	change.After = s.withoutDerived(change.After)
	change.After = s.withMetadata(change)
	if err := s.hideWrapped(change); err != nil {
		return false, err
	}

	keep, err = s.chain.finish(change)
	return keep && !change.Filtered, err
}

// withoutDerived removes the columns that the steps make again, or no longer make.
func (s *Stored) withoutDerived(r connectors.Row) connectors.Row {
	if len(s.outdated)+len(s.lifted) == 0 {
		return r
	}

	s.found = s.found[:0]
	out := connectors.Row{Values: make([]connectors.Value, 0, len(r.Values))}
	for i, name := range r.Shape.Names {
		if slices.Contains(s.outdated, name) || (slices.Contains(s.lifted, name) && isCopy(r, i)) {
			s.found = append(s.found, 0)
			continue
		}

		for _, x := range r.Rescued() {
			if x.Column == i {
				out.Rescue(connectors.Rescued{Column: len(out.Values), Text: x.Text})
			}
		}
		s.found = append(s.found, 1)
		out.Values = append(out.Values, r.Values[i])
	}

	out.Shape = s.kept.get(r.Shape, s.found, func() *connectors.Shape {
		shape := &connectors.Shape{}
		for i, name := range r.Shape.Names {
			if s.found[i] == 1 {
				take(shape, r.Shape, i, name)
			}
		}
		return shape
	})
	return out
}

// isCopy reports whether a column that is named after a path has nothing but what the member at that path has.
//
// For example, the column address.zip counts as a copy if the row's address has the member zip, from which it can be filled again.
func isCopy(r connectors.Row, i int) bool {
	for head, rest := range splits(r.Shape.Names[i]) {
		parent := column(r.Shape, head)
		if parent < 0 {
			continue
		}

		_, found := memberAt(member{value: r.Values[parent], typ: typeAt(r.Shape, parent)}, rest)
		isRescued := slices.ContainsFunc(r.Rescued(), func(x connectors.Rescued) bool { return x.Column == i })
		if found || (r.Values[i].State != connectors.Present && !isRescued) {
			return true
		}
	}

	return false
}

// hideWrapped applies masks and exclusions within the only value of a row whose event was not an object (wrapped.go).
//
// Such an event, for example an array, is wrapped in a column named value. A row that has any other value from its event was an object.
func (s *Stored) hideWrapped(change *connectors.Change) error {
	r := change.After
	at := r.Shape.Index(wrapperColumn)
	if len(s.chain.wrapped) == 0 || at < 0 {
		return nil
	}

	for i, name := range r.Shape.Names {
		if i != at && r.Values[i].State == connectors.Present && !slices.Contains(s.added, name) {
			return nil
		}
	}

	wrapper := connectors.Row{Values: r.Values[at : at+1]}
	wrapper.Shape = s.wrappers.get(r.Shape, nil, func() *connectors.Shape {
		shape := &connectors.Shape{}
		take(shape, r.Shape, at, wrapperColumn)
		return shape
	})

	for _, hide := range s.chain.wrapped {
		if err := editRows(change, hide, &wrapper); err != nil {
			return err
		}
	}

	shape := s.rewrapped.get(r.Shape, nil, func() *connectors.Shape {
		shape := copyShape(r.Shape)
		if shape.Types != nil {
			shape.Types[at] = wrapper.Shape.Types[0]
		}
		return shape
	})

	rescued := slices.DeleteFunc(slices.Clone(r.Rescued()), func(x connectors.Rescued) bool { return x.Column == at })
	change.After = connectors.NewRow(shape, slices.Clone(r.Values), rescued)
	change.After.Values[at] = wrapper.Values[0]
	return nil
}
