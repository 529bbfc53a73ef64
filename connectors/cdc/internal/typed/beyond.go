package typed

import (
	"encoding/binary"
	"strconv"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/cdc/serde/connect"
	"sluice.io/sluice/connectors/schema"
)

var instants = map[string]conv{connect.MilliInstant: convTsMilli, connect.MicroInstant: convTsMicro, connect.NanoInstant: convTsNano}

// beyondConnect gives t its meaning if name is that of a type which Avro or Protobuf have and Kafka Connect lacks.
func (t *Type) beyondConnect(name string) {
	if t.conv != convInt {
		return
	}
	if c, ok := instants[name]; ok {
		t.conv, t.T = c, schema.Of(schema.Timestamp)
	} else if name == connect.Unsigned {
		t.conv, t.T = convUnsigned, schema.DecimalOf(20, 0)
	}
}

// unsignedValue decodes 64 bits without sign. Bronze may have them as the negative number with the same bits.
func (t *Type) unsignedValue(r *js.Reader, s string, i int, v *connectors.Value) int {
	n, end, ok := number(r, s, i)
	u := uint64(n)
	if !ok && end > 0 {
		var err error
		u, err = strconv.ParseUint(s[i:end], 10, 64)
		ok = err == nil
	}

	if !ok {
		return t.bad(r, s, i)
	}
	b := r.Bytes(9)
	b[0] = 0
	binary.BigEndian.PutUint64(b[1:], u)
	*v = connectors.Dec(js.MinimalInt(js.Text(b)), 0)
	return end
}
