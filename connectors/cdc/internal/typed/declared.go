package typed

import (
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
)

// declare adds to s what the field n, which has the type t, says about its column.
func (t *Type) declare(s *connectors.Shape, name string, n *node) {
	nullableDefault := n.Optional && n.Default != nil && string(n.Default) != "null"
	ifMissing := n.Default
	if n.Optional {
		ifMissing = n.IfMissing
	}
	if n.Optional && n.Aliases == nil && !nullableDefault && ifMissing == nil {
		return
	}

	d := connectors.Declaration{Aliases: n.Aliases, Required: !n.Optional, NullableDefault: nullableDefault}
	if ifMissing != nil && t.T.Kind < schema.Array {
		var r js.Reader
		var v connectors.Value
		r.StartRow()
		if t.Value(&r, string(ifMissing), 0, &v, 0) >= 0 && r.EndRow() == nil && v.State == connectors.Present && !t.generated(v) {
			d.Default = v
		}
	}

	if s.Declared == nil {
		s.Declared = map[string]connectors.Declaration{}
	}
	s.Declared[name] = d
}

// describe adds to s what a source of PostgreSQL says about its columns in a parameter of the row, which may be empty.
func describe(s *connectors.Shape, parameter string) {
	table, ok := pgcolumn.DecodeTable(parameter)
	if !ok {
		return
	}
	if s.Declared == nil {
		s.Declared = map[string]connectors.Declaration{}
	}

	for _, name := range s.Names {
		d := s.Declared[name]
		d.Postgres = table.Declaration(name)
		s.Declared[name] = d
	}
}

// generated reports whether a default stands for a function. Debezium declares the start of 1970 or midnight for now() and its like, and
// the nil UUID for random ones. A time zone may have moved the time.
func (t *Type) generated(v connectors.Value) bool {
	const dayUs = 86_400_000_000
	switch {
	case v.Kind == schema.Date:
		return max(v.Int, -v.Int) <= 1
	case v.Kind == schema.Timestamp || v.Kind == schema.TimestampNTZ:
		return max(v.Int, -v.Int) <= dayUs
	case t.conv == convUUIDText:
		return strings.Trim(v.Str, "0-") == ""
	case t.conv == convTimeMilli || t.conv == convTimeMicro || t.conv == convTimeNano:
		return v.Int == 0
	}

	return strings.HasPrefix(t.Name, "io.debezium.time.") && strings.HasPrefix(v.Str, "00:00")
}
