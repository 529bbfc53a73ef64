package schemaregistry

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

// protoSink is a sink whose schema.file is shop/v1/order.proto in a directory.
type protoSink struct {
	t        *testing.T
	dir      string
	props    map[string]string
	defaults config.Defaults
}

func newProtoSink(t *testing.T, order string) *protoSink {
	s := &protoSink{t: t, dir: t.TempDir(), defaults: config.Defaults{LakeURL: "file:///lake"}}
	s.props = map[string]string{
		"name":                        "a",
		"connector.class":             config.LakehouseClass,
		"topics":                      "t",
		"cdc.format":                  "append",
		"value.converter":             "ProtobufConverter",
		"value.converter.schema.file": s.write("shop/v1/order.proto", order),
	}
	return s
}

func (s *protoSink) write(name, declarations string) string {
	path := filepath.Join(s.dir, name)
	expect.NoError(s.t, os.MkdirAll(filepath.Dir(path), 0o700))
	expect.NoError(s.t, os.WriteFile(path, []byte(`syntax = "proto3"; package shop; `+declarations), 0o600))
	return path
}

func (s *protoSink) validate() (errors, warnings string) {
	props := map[string]*string{}
	for name, value := range s.props {
		props[name] = &value
	}
	report := config.Check(context.Background(), config.NewRegistry("").Connector(config.LakehouseClass), props, s.defaults, Reach)
	return strings.Join(report.Errors(), "\n"), strings.Join(report.Warnings, "\n")
}

func (s *protoSink) wantError(part string) {
	s.t.Helper()
	errors, _ := s.validate()
	expect.Contains(s.t, errors, part)
}

func (s *protoSink) decode(rec *connectors.Record) connectors.Row { return s.change(rec).After }

func (s *protoSink) change(rec *connectors.Record) connectors.Change {
	all := formats.Default()
	expect.NoError(s.t, New().Register(all))
	o := cdc.OptionsOf(expect.Must(config.Parse(s.props, s.defaults)))
	o.MayExtend = func(*connectors.Record) (bool, error) { return true, nil }
	return expect.Must(expect.Must(all.New("append", o)).Decode(nil, rec))[0]
}

const (
	addressMessage = `message Address { string city = 1; } `
	orderMessage   = `message Order { string id = 1; Address to = 2; } `
	orderToUlm     = "\x0a\x02o1\x12\x05\x0a\x03Ulm"
)

func TestTheMessageOfAFileCanBeNamed(t *testing.T) {
	s := newProtoSink(t, addressMessage+orderMessage)
	_, warnings := s.validate()
	expect.Contains(t, warnings, "the first one, shop.Address. If they contain another (shop.Order)")

	for _, name := range []string{"Order", "shop.Order"} {
		s.props["value.converter.schema.message"] = name
		errors, warnings := s.validate()
		expect.Equal(t, errors+warnings, "")
		expect.Equal(t, s.decode(&connectors.Record{Value: []byte(orderToUlm)}).Get("id").Str, "o1")
	}

	s.props["value.converter.schema.message"] = "Ordre"
	s.wantError("no message Ordre; use one of: shop.Address, shop.Order")
	s.props["value.converter.schema.file"] = "order.avsc"
	s.wantError("it names a message in a Protobuf file")

	_, warnings = newProtoSink(t, orderMessage+addressMessage).validate()
	expect.Equal(t, warnings, "", "the other message is a part of the first")
}

func TestImportsAreReadAndStoredWithTheRecord(t *testing.T) {
	s := newProtoSink(t, `import "schema.proto"; import "google/type/date.proto"; import "google/protobuf/any.proto"; `+orderMessage)
	s.write("shop/v1/schema.proto", `import public "common/address.proto";`)
	s.wantError("order.proto imports schema.proto: schema.proto imports common/address.proto: the file cannot be found")

	s.write("common/address.proto", addressMessage)
	rec := &connectors.Record{Value: []byte(orderToUlm)}
	expect.Equal(t, s.decode(rec).Get("to").Kids()[0].Str, "Ulm")

	expect.NoError(t, os.RemoveAll(s.dir))
	s.wantError("the file cannot be read on this node")
	expect.Equal(t, newProtoSink(t, `message Other {}`).decode(rec).Get("to").Kids()[0].Str, "Ulm")
}

func TestImportsHaveTheLimitsOfTheirFile(t *testing.T) {
	for name, want := range map[string]string{
		"outside.proto":       "config.providers.file.paths does not allow",
		"link.proto":          "config.providers.file.paths does not allow",
		"node/own.proto":      "belongs to the node",
		"../../outside.proto": "write the path of a .proto file",
		"notes.txt":           "write the path of a .proto file",
		"order.proto":         "cycle",
	} {
		s := newProtoSink(t, `import "`+name+`"; `+orderMessage)
		s.defaults.Secrets = config.Secrets{Paths: []string{s.dir + "/shop"}, Closed: []string{s.dir + "/shop/node"}}
		s.write("shop/node/own.proto", addressMessage)
		s.write("shop/v1/notes.txt", addressMessage)
		expect.NoError(t, os.Symlink(s.write("outside.proto", addressMessage), s.dir+"/shop/v1/link.proto"))
		s.wantError(want)
	}
}

func TestStoredRecordsGetNewFieldsIfNothingElseHasChanged(t *testing.T) {
	const old = `message Order { string id = 1; Address to = 2; Kind kind = 4; Order next = 5; } enum Kind { NEW = 0; } ` + addressMessage
	added := strings.Replace(old, "Kind kind", "int64 cents = 3; Kind kind", 1)

	for _, c := range []struct {
		from, to string
		cents    int64
	}{
		{"", "", 70},
		{"city = 1;", "city = 1; int32 zip = 2;", 70},
		{"NEW = 0;", "NEW = 0; PAID = 1;", 70},
		{"NEW", "OPEN", 0},
		{"city", "town", 0},
		{"string id = 1;", "", 0},
		{"string id", "bytes id", 0},
		{"string id", "repeated string id", 0},
		{"Address to = 2;", "oneof place { Address to = 2; }", 0},
		{"Order", "Refund", 0},
		{"int64 cents", "string cents", 0}, // The record does not fit the new field.
	} {
		rec := &connectors.Record{Value: []byte(orderToUlm + "\x18\x46")}
		newProtoSink(t, old).decode(rec)
		row := newProtoSink(t, strings.ReplaceAll(added, c.from, c.to)).decode(rec)
		expect.Equal(t, []any{row.Get("id").Str, row.Get("cents").Int}, []any{"o1", c.cents}, c)
	}
}

func TestANewFieldOfAStoredRecordIsMasked(t *testing.T) {
	rec := &connectors.Record{Topic: "t", Value: []byte("\x0a\x02o1\x12\x041234")}
	newProtoSink(t, `message Order { string id = 1; }`).decode(rec)

	s := newProtoSink(t, `message Order { string id = 1; string pin = 2; }`)
	s.props[config.MaskKey] = "pin"
	s.props[config.SaltKey] = "pepper"
	change := s.change(rec)
	expect.Equal(t, change.After.Get("pin").Str, "1234")

	chain := expect.Must(expect.Must(config.Parse(s.props, s.defaults)).Chain())
	expect.Equal(t, expect.Must(chain.Apply(&change)), true)
	expect.Equal(t, change.After.Get("pin").Str == "1234", false)
}
