package smt_test

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/testkit/expect"
)

// pipeline is a sink's decoder together with its chain.
type pipeline struct {
	connectors.Decoder
	chain *smt.Chain
}

// newPipeline compiles settings that are separated by semicolons. With rules, the sink has the Iceberg sink's class.
func newPipeline(rules *destination.Rules, settings string) pipeline {
	properties := smt.SettingsOf(settings)
	if rules != nil {
		properties["connector.class"] = "IcebergSinkConnector"
		properties[destination.Key] = rules.String()
		if rules.Upserts {
			properties["cdc.format"] = destination.UpsertFormat
		}
	}

	compiled := expect.Must(smt.New(properties))
	options := cdc.Options{Config: maps.Clone(properties), Before: cdc.BeforeAlways}
	delete(options.Config, "silver.keys")

	newDecoder := func(format string) (connectors.Decoder, error) { return formats.Default().New(format, options) }
	if err := compiled.ReadEnvelopesWith(newDecoder); err != nil {
		panic(err)
	}

	return pipeline{smt.Wrap(expect.Must(newDecoder(properties["cdc.format"])), compiled), compiled}
}

// recordOf returns a record of the topic "topic". An empty key or value is null.
func recordOf(key, value string) *connectors.Record {
	rec := &connectors.Record{Topic: "topic", Offset: 7}
	if key != "" {
		rec.Key = []byte(key)
	}
	if value != "" {
		rec.Value = []byte(value)
	}
	return rec
}

// first returns the first change of a valid record.
func (p pipeline) first(key, value string) *connectors.Change {
	return &expect.Must(p.Decode(nil, recordOf(key, value)))[0]
}

// outcome is a record with the descriptions of its changes, or with "refused: " and a part of the error.
type outcome struct{ name, key, value, want string }

// check decodes some records in their order.
func (p pipeline) check(t *testing.T, outcomes ...outcome) {
	t.Helper()

	for _, o := range outcomes {
		changes, err := p.Decode(nil, recordOf(o.key, o.value))
		if reason, isRefused := strings.CutPrefix(o.want, "refused: "); isRefused {
			expect.Error(t, err, reason, o.name)
			continue
		}

		var got []string
		for i := range changes {
			got = append(got, described(&changes[i]))
			expect.Equal(t, changes[i].Sub, int32(i), o.name)
		}

		expect.Error(t, err, "", o.name)
		expect.Equal(t, strings.Join(got, "; "), o.want, o.name)
	}
}

// described formats a change as in "update t<orders key(id=1) full(id=1 n=1) (id=1 n=2)": its effect, its table and the origin, its key,
// the former row under its quality, and the new row. The table is - if it has no name, and * if the change has no source.
func described(c *connectors.Change) string {
	table := "*"
	if c.Source != nil {
		table = cmp.Or(c.Source.Table, "-")
		if c.Source.Origin != nil {
			table += "<" + c.Source.Origin.Table
		}
	}

	text := effectOf(c) + " " + table
	if c.Kind == connectors.Control {
		return text
	}

	if !c.Key.IsZero() {
		text += " key" + columnsOf(c.Key)
	}
	if !c.Before.IsZero() || c.BeforeQuality != connectors.BeforeNone {
		text += " " + []string{"none", "keyOnly", "partial", "full"}[c.BeforeQuality] + columnsOf(c.Before)
	}
	if !c.After.IsZero() {
		text += " " + columnsOf(c.After)
	}
	return text
}

func effectOf(c *connectors.Change) string {
	operation := []string{"", "insert", "update", "delete", "read", "truncate"}[c.Op]
	switch {
	case c.Kind == connectors.Tombstone:
		return "tombstone"
	case c.Kind == connectors.TruncateTable:
		return operation + " table"
	case c.Kind == connectors.RowChange:
		return operation
	case c.ControlKind == connectors.Unrouted:
		return strings.TrimSpace("unrouted " + operation)
	case c.Filtered:
		return strings.TrimSpace("filtered " + operation)
	}

	return strings.TrimSpace("skipped " + operation)
}

// columnsOf formats a row. A rescued value follows a ~, and the mask of "secret" is #.
func columnsOf(r connectors.Row) string {
	var columns []string
	for i, v := range r.Values {
		text := []string{"absent", "null", "unavailable", ""}[v.State]
		if v.State == connectors.Present {
			text = smt.PlainText(v, smt.TypeAt(r.Shape, i))
		}
		columns = append(columns, r.Shape.Names[i]+"="+text)
	}

	for _, rescued := range r.Rescued() {
		columns[rescued.Column] += "~" + rescued.Text
	}
	return "(" + strings.ReplaceAll(strings.Join(columns, " "), smt.MaskOf("secret", "s"), "#") + ")"
}

const (
	unwrapping = "transforms.u.type=ExtractNewRecordState;"
	keyOne     = `{"id":1}`
)

// event returns an event of PostgreSQL's table orders without a schema.
func event(op, before, after string) string {
	return fmt.Sprintf(`{"before":%s,"after":%s,"source":{"connector":"postgresql","name":"pg","db":"shop","schema":"public",`+
		`"table":"orders","lsn":500,"txId":9,"ts_ms":1766300000000},"op":%q,"ts_ms":1766300000005}`, before, after, op)
}

// upserts returns the rules for the one table t, whose rows replace each other.
func upserts() *destination.Rules {
	return &destination.Rules{Tables: []string{"t"}, Upserts: true, UsesRecordKey: true}
}
