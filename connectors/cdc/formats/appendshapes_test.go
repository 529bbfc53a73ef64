package formats

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

// plainDecoder returns a function that decodes valid records with one decoder. Its settings are separated by spaces.
func plainDecoder(settings string) func(topic, key, value string) []connectors.Change {
	properties := map[string]string{"cdc.format": "append"}
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(setting, "=")
		properties[name] = value
	}

	o := cdc.Options{Config: properties, ValueConverter: config.Converter{Class: properties["value.converter"]}}
	d := expect.Must(Default().New(properties["cdc.format"], o))
	return func(topic, key, value string) []connectors.Change {
		// A caller reuses its slice, which still has the changes of earlier records.
		used := []connectors.Change{{Kind: connectors.Control}}
		return expect.Must(d.Decode(used[:0], &connectors.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}))
	}
}

func TestAnAppendedRecordMeansTheSameAfterAnyOther(t *testing.T) {
	t.Parallel()

	values := []string{`{"n":1}`, `{"batch":1}`, `{"batch":[{"n":1},{"n":2}]}`, `{"d":7,"batch":[{"n":1}]}`,
		withSchema(clickSchema, `{"n":1}`), withSchema(viewSchema+"}", `{"n":1}`), withSchema(unionSchema, `{"View":{"n":2}}`)}
	describe := func(changes []connectors.Change) (all []string) {
		for i, c := range changes {
			expect.Equal(t, c.Kind, connectors.RowChange)
			expect.Equal(t, c.After.Get("i").Int, int64(i))
			all = append(all, c.Source.Table+" "+show(c.After))
		}
		return all
	}

	for _, split := range []string{"none", "batch"} {
		settings := "silver.path=s/${table} format.append.metadata=index:i format.append.split=" + split
		decode := plainDecoder(settings)

		for _, value := range values {
			alone := describe(plainDecoder(settings)("t", "", value))
			for i, earlier := range slices.Repeat(values, 2) {
				decode([]string{"t", "u"}[i/len(values)], "", earlier)
				expect.Equal(t, describe(decode("t", "", value)), alone, split, earlier)
			}
		}
	}
}

func TestTheEventsOfABatchGetAllThatIsKnownOfItsColumns(t *testing.T) {
	t.Parallel()

	const day, number = `"type":"int32","name":"io.debezium.time.Date"`, `"type":"int32"`
	decode := plainDecoder("format.append.split=batch")
	shapeOf := func(shared, items, event string) *connectors.Shape {
		batch := `{"type":"struct","fields":[{"field":"batch","type":"array","items":` + items + `},{"field":"d","default":5,` + shared + `}]}`
		return decode("t", "", withSchema(batch, `{"d":7,"batch":[`+event+`]}`))[0].After.Shape
	}

	for _, c := range []struct{ own, shared, want string }{
		{day, number, `[date integer] ["days" ""]`},
		{number, day, `[integer date] ["" "days"]`},
		{day, day, `[date date] ["days" "days"]`},
	} {
		got := shapeOf(c.shared, `{"type":"struct","name":"Click","fields":[{"field":"n","default":4,`+c.own+`}]}`, `{"n":1}`)
		expect.Equal(t, fmt.Sprintf("%v %q", got.Types, got.Forms), c.want)
		expect.Equal(t, []int64{got.Declared["n"].Default.Int, got.Declared["d"].Default.Int}, []int64{4, 5})
		expect.Equal(t, got.Record, "Click")
	}

	expect.Prints(t, shapeOf(day, `{"type":"string"}`, `"{\"n\":1}"`).Declared["d"].Type, "date", "an event without a schema")

	events := decode("t", "", `{"n":"\ud800","a":"\ud801","b":"\ud802","batch":[{"n":1},{"m":1},{"n":2}]}`)
	expect.Equal(t, events[0].After.Rescued(), []connectors.Rescued{{Column: 1, Text: `"\ud801"`}, {Column: 2, Text: `"\ud802"`}})
	expect.Equal(t, events[0].After.Shape == events[2].After.Shape, true, "later steps cache their plans by the shape")
}

func TestWithUpsertsAKeyWithoutAValueIsATombstone(t *testing.T) {
	t.Parallel()

	decode := plainDecoder("cdc.format=upsert")
	for key, want := range map[string]string{`{"id":1}`: "id=1", "A-1": `_key="A-1"`, "\x00\x01": `_key="\x00\x01"`} {
		c := decode("t", key, "null")[0]
		expect.Equal(t, []any{c.Kind, c.ControlKind, c.Source.Table, show(c.Key)}, []any{connectors.Tombstone, connectors.NotControl, "t", want})
	}

	expect.Equal(t, decode("t", "", "null")[0].Kind, connectors.Control)
}

func TestTheIcebergSinkOpensSchemasAsItsConverterWould(t *testing.T) {
	t.Parallel()

	const iceberg, none = "connector.class=IcebergSinkConnector ", "value.converter.schemas.enable=false "
	for settings, want := range map[string]string{
		none:           "[n s]",
		iceberg:        "[n s]",
		iceberg + none: "[schema payload]",
		iceberg + none + "value.converter=" + config.JSONConverter:       "[schema payload]",
		iceberg + none + "value.converter=" + config.StringConverter:     "[n s]",
		iceberg + none + "value.converter.schema.content=" + clickSchema: "[n s]",
		iceberg + none + "silver.keys=n":                                 "[n s]",
	} {
		expect.Prints(t, plainDecoder(settings)("t", "", withSchema(clickSchema, `{"n":1}`))[0].After.Shape.Names, want, settings)
	}
}

func TestOnlyTheIcebergSinkTakesConnectsTimestampsForInstants(t *testing.T) {
	t.Parallel()

	const at = `"type":"int64","name":"org.apache.kafka.connect.data.Timestamp"}`
	times := withSchema(`{"type":"struct","fields":[{"field":"n","type":"int64"},{"field":"at",`+at+
		`,{"field":"l","type":"array","items":{`+at+`},{"field":"m","type":"map","keys":{`+at+`,"values":{`+at+`}]}`, `{"at":1}`)

	for class, kind := range map[string]string{"LakehouseSink": "timestamp_ntz", "IcebergSinkConnector": "timestamp"} {
		c := plainDecoder("cdc.format=upsert connector.class="+class)("t", times, times)[0]
		want := strings.ReplaceAll("[long T array<T> map<T, T>]", "T", kind)
		expect.Prints(t, c.After.Shape.Types, want)
		expect.Prints(t, c.Key.Shape.Types, want)
	}
}
