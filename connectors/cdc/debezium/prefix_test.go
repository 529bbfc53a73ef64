package debezium

import (
	"bytes"
	"reflect"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAValueMeansTheSameWhereverItsPrefixEnds(t *testing.T) {
	const (
		row    = `{"type":"struct","optional":true,"fields":[{"type":"int32","name":"io.debezium.time.Date","field":"day"}],"field":`
		prefix = `{"schema":{"type":"struct","fields":[` + row + `"before"},` + row + `"after"}]},"payload":`
		source = `"source":{"connector":"postgresql","name":"shop","db":"shop","schema":"public","table":"t","ts_ms":1,"lsn":7}`
	)

	for name, c := range map[string]struct {
		payload     string
		staysShared bool
	}{
		"an insert":         {`{"before":null,"after":{"day":3},` + source + `,"op":"c","ts_ms":2}}`, true},
		"a delete":          {`{"before":{"day":3},"after":null,` + source + `,"op":"d","ts_ms":2}}`, true},
		"a truncate":        {`{"before":null,"after":null,` + source + `,"op":"t","ts_ms":2}}`, false},
		"an unknown member": {`{"before":null,"after":{"day":3},` + source + `,"op":"c","more":1}}`, false},
		"a wrong type":      {`{"before":null,"after":{"day":"x"},` + source + `,"op":"c"}}`, false},
		"invalid UTF-8":     {`{"before":null,"after":{"day":3,"x":"` + "\xff" + `"},` + source + `,"op":"c"}}`, false},
		"no closing brace":  {`{"before":null,"after":{"day":3},` + source + `,"op":"c"}`, false},
		"a null payload":    {`null}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			value := []byte(prefix + c.payload)
			want := decodedWithoutRecord(newDecoder(t, always), &connectors.Record{Value: value})
			d := newDecoder(t, always)
			for end := 1; end <= len(value); end++ {
				rec := &connectors.Record{ValuePrefix: string(value[:end]), Value: value[end:]}
				if got := decodedWithoutRecord(d, rec); !reflect.DeepEqual(got, want) {
					t.Fatalf("with a prefix of %d bytes: got %+v, want %+v", end, got, want)
				}
				if shared := rec.ValuePrefix != ""; shared != (c.staysShared && end == len(prefix)) {
					t.Fatalf("with a prefix of %d bytes, the record still has a prefix: %v", end, shared)
				}
				if !bytes.Equal(rec.WholeValue(), value) {
					t.Fatalf("with a prefix of %d bytes, the value has become %s", end, rec.WholeValue())
				}
			}
		})
	}
}

func TestARebuiltValueIsTheSameWithAPrefix(t *testing.T) {
	d := newDecoder(t, always)
	for _, schema := range []string{"", `{"type":"struct","fields":[]}`, `{"type":"struct","fields":[]}`, `{"type":"string"}`, ""} {
		raw := connectors.Raw{After: `{"id":1}`, Schema: schema, Complete: true}
		rec := &connectors.Record{}
		rec.ValuePrefix, rec.Value = d.RebuildWithPrefix(nil, "c", 1, raw)
		if want := d.Rebuild(nil, "c", 1, raw); !bytes.Equal(rec.WholeValue(), want) {
			t.Errorf("got %s, want %s", rec.WholeValue(), want)
		}
		decodedWithoutRecord(d, rec) // The decoder then remembers the prefix.
	}
}

// decodedWithoutRecord returns the changes of a record, or the class of its error.
func decodedWithoutRecord(d *Decoder, rec *connectors.Record) any {
	changes, err := d.Decode(nil, rec)
	if err != nil {
		return outcome(changes, err)
	}
	for i := range changes {
		changes[i].Record = nil
	}
	return changes
}

func TestRebuiltValuesOfASchemaShareItsPrefix(t *testing.T) {
	d := newDecoder(t, always)
	event := eventFrom("mysql", "c", "null", "{}")

	// The space tells a shared prefix from a new one.
	prefix := `{"schema": ` + bytesEnvelope + `,"payload":`
	shared := expect.Must(d.Decode(nil, &connectors.Record{ValuePrefix: prefix, Value: []byte(event + "}")}))[0]
	other := expect.Must(d.Decode(nil, recordWith("", embed(`{"name":"other",`+bytesEnvelope[1:], event))))[0]

	for want, c := range map[string]connectors.Change{prefix: shared, `{"schema":` + other.Raw.Schema + `,"payload":`: other} {
		got, _ := d.RebuildWithPrefix(nil, c.OpText, 0, c.Raw)
		expect.Equal(t, got, want)
	}
}
