package mongo

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/mongoserver"
)

// Each type of BSON is written in the strict mode of MongoDB's extended JSON, version 1. An empty expectation means the same text.
func TestValues(t *testing.T) {
	for value, want := range map[string]string{
		`null`:                          "",
		`true`:                          "",
		`false`:                         "",
		`-2147483648`:                   "",
		`""`:                            "",
		`"a\"\\\n\u0000é"`:              "",
		`{}`:                            "",
		`[]`:                            "",
		`{"a\"": {"b": [[],{}]},"": 1}`: "",
		`{"$numberLong": "-9223372036854775808"}`:  "",
		`{"$numberDecimal": "-1.50E+300"}`:         "",
		`{"$oid": "65f2c0de5e1b2c0001a7d3f4"}`:     "",
		`{"$timestamp": {"t": 4294967295,"i": 2}}`: "",
		`{"$code": "f(\"x\")"}`:                    "",
		`{"$code": "f(x)","$scope": {"x": 1}}`:     "",
		`{"$symbol": "s"}`:                         "",
		`{"$undefined": true}`:                     "",
		`{"$minKey": 1}`:                           "",
		`{"$maxKey": 1}`:                           "",
		`{"$numberDouble": "NaN"}`:                 "",
		`{"$numberDouble": "Infinity"}`:            "",
		`{"$numberDouble": "-Infinity"}`:           "",
		`0.0`:                                      "",
		`-2.0`:                                     "",
		`0.001`:                                    "",
		`9999999.5`:                                "",
		`0.30000000000000004`:                      "",

		`{"$date": {"$numberLong": "-1"}}`:                                           `{"$date": -1}`,
		`{"$binary": {"base64": "/+8=", "subType": "8a"}}`:                           `{"$binary": "/+8=","$type": "8A"}`,
		`{"$binary": {"base64": "", "subType": "00"}}`:                               `{"$binary": "","$type": "00"}`,
		`{"$regularExpression": {"pattern": "^\\d", "options": "im"}}`:               `{"$regex": "^\\d","$options": "im"}`,
		`{"$dbPointer": {"$ref": "c", "$id": {"$oid": "65f2c0de5e1b2c0001a7d3f4"}}}`: `{"$ref": "c","$id": {"$oid": "65f2c0de5e1b2c0001a7d3f4"}}`,
	} {
		if want == "" {
			want = value
		}

		whole := mongoserver.Document(`{"_id": ` + value + `}`)
		var row document
		must(0, row.fill(whole.Lookup("_id"), whole))
		key, got := text(row.Value(0)), text(row.Value(1))
		if key != want || got != `{"_id": `+want+`}` || !json.Valid([]byte(got)) {
			t.Errorf("%s has the key %s and the document %s, want %s", value, key, got, want)
		}
	}
}

// As in Java, a double has an exponent below 0.001 and from 10,000,000 on.
func TestDoublesWithExponent(t *testing.T) {
	for _, f := range []float64{1e7, -1e7, 0.00099, -1.25e-300, 1.7976931348623157e308} {
		got := string(appendDouble(nil, f))
		back, err := strconv.ParseFloat(got, 64)
		if err != nil || back != f || !strings.Contains(got, "E") {
			t.Errorf("%g is written as %s", f, got)
		}
	}
}
