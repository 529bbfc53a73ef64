package js

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachFieldOfADocumentIsConvertedFromItsOwnText(t *testing.T) {
	names := rapid.SampledFrom([]string{"_id", "a", "b", "c"})
	values := rapid.SampledFrom([]string{`1`, `null`, `"{\"$date\": 1}"`, `{"$date": 1}`, `{ "$oid" : "0123456789abcdef01234567" }`,
		`{"$numberDecimal": "1.50"}`, `[{"$date":1}, {"$date":2}]`, `{"x": {"$numberLong": "5"}}`, `{"$symbol": [1, 2]}`,
		`{"$date": -62135596800001}`, `{"$date": 253402300800000}`, `{"$date": 1.5}`, `{"$date": 1, "x": 2}`, `{"$date":  1}`,
		`{"$numberDecimal": "\u0031"}`, `{"$numberDecimal": 1}`, `{"$numberDecimal": "1", "x": "2"}`,
		`{"a b": [1.50 , { }, "\" \\", [ ]], "\u0024date" : 1}`, `{"\u0024date": 1}`, `[]`})
	field := rapid.Custom(func(t *rapid.T) string { return fmt.Sprintf("%q: %s", names.Draw(t, "name"), values.Draw(t, "value")) })

	rapid.Check(t, func(t *rapid.T) {
		var r, other Reader
		var slot Slot
		for range 10 {
			text := "{" + strings.Join(rapid.SliceOfN(field, 0, 5).Draw(t, "fields"), ",") + "}"
			row, _ := r.DocumentRow(text, 0, &slot)
			for k, name := range row.Shape.Names {
				var want connectors.Value
				switch raw := MemberText(text, name); {
				case name == "_id":
					want = connectors.Text(other.DocumentID(raw))
				case (raw[0] == '{' || raw[0] == '[') && !strings.Contains(raw, "$"):
					want = connectors.JSON(string(AppendRelaxed(nil, raw)))
				case raw[0] == '{' || raw[0] == '[':
					other.extended(raw, &want, k)
				default:
					other.PlainValue(raw, 0, &want, k)
				}

				if row.Values[k] != want {
					t.Fatalf("%s of %s is %v, want %v", name, text, row.Values[k], want)
				}
			}
		}
	})
}

// Each search for a member allocates to unescape the names, so allocations show how often a document is read.
func TestADocumentIsNotSearchedForEachField(t *testing.T) {
	text := `{"\u00e9":1`
	for i := range 100 {
		text += fmt.Sprintf(`,"at%d":{"$date":1}`, i)
	}
	text += "}"

	var r Reader
	var slot Slot
	allocations := testing.AllocsPerRun(100, func() {
		r.DocumentRow(text, 0, &slot)
		r.Recycle()
	})
	expect.Equal(t, allocations, 0)
}
