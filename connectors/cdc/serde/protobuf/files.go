package protobuf

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"sluice.io/sluice/connectors/cdc/serde/connect"
)

// A schema in a file, unlike one from a registry, does not come with its imports or the name of its message, and may be older than the
// producer's. This file answers the questions that follow from that.

// Imports returns the files that a schema imports, except those that are built in. name is the schema's name in errors.
func Imports(name, text string) ([]string, error) {
	h := reporter.NewHandler(nil)
	tree, err := parser.Parse(name, strings.NewReader(text), h)
	if err != nil {
		return nil, err
	}
	parsed, err := parser.ResultFromAST(tree, true, h)
	if err != nil {
		return nil, err
	}

	isBuiltIn := func(name string) bool { return builtin[name] != "" || strings.HasPrefix(name, "google/protobuf/") }
	return slices.DeleteFunc(parsed.FileDescriptorProto().GetDependency(), isBuiltIn), nil
}

// Choices returns the name of the program's message, and those of the schema's other top-level messages that are not parts of it.
func (p *Program) Choices() (chosen string, others []string) {
	parts := map[protoreflect.FullName]bool{}
	addParts(parts, p.message)

	all := p.file.Messages()
	for i := range all.Len() {
		if name := all.Get(i).FullName(); !parts[name] {
			others = append(others, string(name))
		}
	}
	return string(p.message.FullName()), others
}

// addParts adds a message, which may be nil, and all that it contains.
func addParts(parts map[protoreflect.FullName]bool, m protoreflect.MessageDescriptor) {
	if m == nil || parts[m.FullName()] {
		return
	}
	parts[m.FullName()] = true
	for i := range m.Fields().Len() {
		addParts(parts, m.Fields().Get(i).Message())
	}
}

// HasUndeclared reports whether a value that Append accepts has a field, at any depth, that the schema does not declare.
func (p *Program) HasUndeclared(in []byte) bool { return !isDeclared(p.message, in, 0) }

func isDeclared(m protoreflect.MessageDescriptor, in []byte, depth int) bool {
	return depth <= connect.MaxDepth && new(run).each(in, func(number protowire.Number, value spot) bool {
		f := m.Fields().ByNumber(number)
		return f != nil && (f.Message() == nil || isDeclared(f.Message(), value.val, depth+1))
	})
}

// ColumnIn returns the column in which another message shows the number of one of p's fields, or "" if it does not declare that number.
// isKnown is false if p has no such field, or if both read the same message.
func (p *Program) ColumnIn(other *Program, field string) (column string, isKnown bool) {
	own := p.message.Fields().ByName(protoreflect.Name(field))
	if own == nil || p.message.FullName() == other.message.FullName() {
		return "", false
	}

	if f := other.message.Fields().ByNumber(own.Number()); f != nil {
		column = cmp.Or(oneofColumn(f), string(f.Name()))
	}
	return column, true
}

// Extends reports whether p reads the same message as old, and only adds numbers to its fields and enums.
func (p *Program) Extends(old *Program) bool {
	c := comparison{old: old.file, now: p.file, seen: map[protoreflect.FullName]bool{}}
	return c.keepsMessage(old.message, p.message)
}

// comparison compares two versions of a schema.
type comparison struct {
	old, now *file
	seen     map[protoreflect.FullName]bool // A message may contain itself.
}

func (c comparison) keepsMessage(old, now protoreflect.MessageDescriptor) bool {
	if old.FullName() != now.FullName() {
		return false
	}
	if c.seen[old.FullName()] {
		return true
	}

	c.seen[old.FullName()] = true
	for i := range old.Fields().Len() {
		f := old.Fields().Get(i)
		if !c.keepsField(f, now.Fields().ByNumber(f.Number())) {
			return false
		}
	}
	return true
}

func (c comparison) keepsField(old, now protoreflect.FieldDescriptor) bool {
	switch {
	case now == nil, old.Name() != now.Name(), oneofColumn(old) != oneofColumn(now):
		return false
	case old.Kind() != now.Kind(), old.Cardinality() != now.Cardinality(), old.HasPresence() != now.HasPresence():
		return false
	case !maps.Equal(c.old.metas[old.FullName()].params, c.now.metas[now.FullName()].params):
		return false
	case old.Enum() != nil:
		return keepsEnum(old.Enum().Values(), now.Enum().Values())
	}

	return old.Message() == nil || c.keepsMessage(old.Message(), now.Message())
}

func keepsEnum(old, now protoreflect.EnumValueDescriptors) bool {
	for i := range old.Len() {
		number := old.Get(i).Number()
		if kept := now.ByNumber(number); kept == nil || kept.Name() != old.ByNumber(number).Name() {
			return false
		}
	}
	return old.Get(0).Number() == now.Get(0).Number() // The first value is the default.
}
