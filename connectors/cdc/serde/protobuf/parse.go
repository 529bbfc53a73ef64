package protobuf

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// mainFile is the name that the schema has among its imports.
const mainFile = "schema.proto"

// SchemaError is the error for a schema that cannot be parsed, whatever a record holds.
type SchemaError struct{ Err error }

// Error implements error.
func (e *SchemaError) Error() string { return "the Protobuf schema: " + e.Err.Error() }

// Unwrap returns the parser's error.
func (e *SchemaError) Unwrap() error { return e.Err }

// file is a parsed schema.
type file struct {
	protoreflect.FileDescriptor
	mu sync.Mutex // guards metas while the compiler loads the imports
	// metas has the option confluent.field_meta of the fields that have it, also in imports.
	metas map[protoreflect.FullName]meta
}

// meta is what Confluent's converter and registry know about a field.
type meta struct {
	params map[string]string // of the Connect type
	tags   []string
}

// parse compiles a schema and its imports, which are given by name.
func parse(text string, imports map[string]string) (*file, error) {
	texts := maps.Clone(builtin)
	maps.Copy(texts, imports)
	main := mainFile
	for texts[main] != "" { // An import has that name.
		main = "_" + main
	}
	texts[main] = text

	f := &file{metas: map[protoreflect.FullName]meta{}}
	load := func(name string) (protocompile.SearchResult, error) {
		text, ok := texts[name]
		if !ok {
			return protocompile.SearchResult{}, fmt.Errorf("%s is not among the references of the schema", name)
		}
		if compiled, isCompiled := descriptorIn(text); isCompiled {
			return protocompile.SearchResult{Proto: compiled}, prepareCompiled(name, compiled)
		}

		parsed, err := f.load(name, text)
		return protocompile.SearchResult{ParseResult: parsed}, err
	}

	c := protocompile.Compiler{Resolver: protocompile.WithStandardImports(protocompile.ResolverFunc(load)), MaxParallelism: 1}
	out, err := c.Compile(context.Background(), main)
	if err != nil {
		return nil, &SchemaError{err}
	}
	f.FileDescriptor = out[0]
	return f, nil
}

// descriptorIn decodes a schema that is a descriptor in Base64. Confluent's Python client registers those, and Apicurio returns them.
func descriptorIn(text string) (d *descriptorpb.FileDescriptorProto, ok bool) {
	raw, err := base64.StdEncoding.DecodeString(text)
	d = &descriptorpb.FileDescriptorProto{}
	return d, err == nil && len(raw) > 0 && proto.Unmarshal(raw, d) == nil
}

// prepareCompiled is load for a descriptor. It refuses one that may have tags or parameters, which are read only from text.
func prepareCompiled(name string, d *descriptorpb.FileDescriptorProto) error {
	if slices.Contains(d.Dependency, "confluent/meta.proto") {
		return errors.New("it is a compiled descriptor that imports confluent/meta.proto: register the text of the .proto file instead")
	}

	d.Name = &name
	return walk.DescriptorProtos(d, func(_ protoreflect.FullName, part proto.Message) error {
		if field, ok := part.(*descriptorpb.FieldDescriptorProto); ok && field.Extendee == nil {
			field.JsonName = field.Name // Generated code omits these, and the compiler would take all of them for the same.
		}
		return nil
	})
}

// load parses one file and takes its custom options out. Registries accept options that no import defines, and
// Confluent's converter writes its own that way. None of them changes how bytes are read.
func (f *file) load(name, text string) (parser.Result, error) {
	h := reporter.NewHandler(nil)
	tree, err := parser.Parse(name, strings.NewReader(text), h)
	if err != nil {
		return nil, err
	}

	parsed, err := parser.ResultFromAST(tree, true, h)
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()

	err = walk.DescriptorProtos(parsed.FileDescriptorProto(), func(name protoreflect.FullName, d proto.Message) error {
		field, _ := d.(*descriptorpb.FieldDescriptorProto)
		for _, o := range field.GetOptions().GetUninterpretedOption() {
			if strings.TrimPrefix(o.GetName()[0].GetNamePart(), ".") == "confluent.field_meta" {
				m := f.metas[name]
				m.read(o.GetName()[len(o.GetName())-1].GetNamePart(), parsed.OptionNode(o).GetValue())
				f.metas[name] = m
			}
		}
		return nil
	})

	dropCustomOptions(parsed.FileDescriptorProto().ProtoReflect())
	return parsed, err
}

// read adds the value of a member of the option, or that of the whole option.
func (m *meta) read(member string, value ast.ValueNode) {
	switch v := value.Value().(type) {
	case string:
		if member == "tags" {
			m.tags = append(m.tags, v)
		}
	case []ast.ValueNode:
		for _, x := range v {
			m.read(member, x)
		}
	case []*ast.MessageFieldNode:
		pair := map[string]string{}
		for _, x := range v {
			pair[x.Name.Value()], _ = x.Val.Value().(string)
			m.read(x.Name.Value(), x.Val)
		}

		if member == "params" {
			if m.params == nil {
				m.params = map[string]string{}
			}
			m.params[pair["key"]] = pair["value"]
		}
	}
}

// dropCustomOptions removes the options whose names are in parentheses from a descriptor and all of its parts.
func dropCustomOptions(m protoreflect.Message) {
	m.Range(func(d protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case d.Message() == nil:
		case !d.IsList():
			dropCustomOptions(v.Message())
		default:
			list, kept := v.List(), 0
			for i := range list.Len() {
				x := list.Get(i)
				o, _ := x.Message().Interface().(*descriptorpb.UninterpretedOption)
				if !slices.ContainsFunc(o.GetName(), (*descriptorpb.UninterpretedOption_NamePart).GetIsExtension) {
					dropCustomOptions(x.Message())
					list.Set(kept, x)
					kept++
				}
			}

			list.Truncate(kept)
		}

		return true
	})
}

// Tags returns the tags of the fields of a schema and its imports, by the fields' full names.
func Tags(text string, imports map[string]string) (map[string][]string, error) {
	f, err := parse(text, imports)
	if err != nil {
		return nil, err
	}
	out := map[string][]string{}
	for name, m := range f.metas {
		out[string(name)] = m.tags
	}
	return out, nil
}
