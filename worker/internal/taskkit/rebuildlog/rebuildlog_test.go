package rebuildlog

import (
	"maps"
	"reflect"
	"testing"

	"sluice.io/sluice/internal/rebuild"
)

// Tables have these bytes, so they must stay readable.
func TestStoredProperties(t *testing.T) {
	golden := Properties{
		"sluice.retention1":         `{"ms":9}`,
		"sluice.retention1.refused": `{"ms":5,"column":"at"}`,
		"sluice.rebuild1.order":     `{"accepted":{"retention":{"ms":5,"column":"at"},"missing_rows":2}}`,
		"sluice.rebuild1.receipt": `{"rows":{"before":3,"after":1,"copied":1,"from_bronze":0,"added":0,"filtered":0,"repeated_key":0,` +
			`"expired":0,"only_in_bronze":0,"new_retention":0,"missing_files":2}}`,
	}

	old, next := Retention{Ms: 9}, Retention{Ms: 5, Column: "at"}
	order := Order{Accepted: Losses{Retention: next, MissingRows: 2}}
	receipt := rebuild.Receipt{Rows: rebuild.Account{Before: 3, After: 1, Copied: 1, MissingFiles: 2}}

	written := Properties{}
	written.SetRetention(old)
	written.RefuseRetention(next)
	written.SetOrder(order)
	written.SetReceipt(receipt)
	if !maps.Equal(written, golden) {
		t.Errorf("the properties are written as %v", written)
	}

	recorded, _ := golden.Retention()
	got := []any{recorded, golden.RefusesRetention(next), golden.Order(), rebuild.ReceiptIn(golden)}
	if !reflect.DeepEqual(got, []any{old, true, order, &receipt}) {
		t.Errorf("the properties are read as %+v", got)
	}
}

func TestStoredUndo(t *testing.T) {
	golden := Properties{
		"sluice.rebuild1.origin": `{"version":7,"offsets":{"t":{"1":5}},"history_dropped":"h","revert":{"a":null,"b":"x"},"config":"c",` +
			`"requested_ms":1,"rebuilt_ms":2}`,
		"sluice.rebuild1.undo": `{"config":"d","requested_ms":3,"restored":9,"from":{"t":{"1":5}},"until":{"t":{"1":8}}}`,
	}

	written := Properties{}
	written.SetOrigin(golden.Origin())
	written.SetUndo(golden.Undo())
	written.WithdrawUndo()
	if !maps.Equal(written, golden) {
		t.Errorf("the properties are written back as %v", written)
	}
}

func TestConsentCoversOnlyWhatWasKnown(t *testing.T) {
	byAt, bySignup := Retention{Ms: 5, Column: "at"}, Retention{Ms: 5, Column: "signup"}
	for name, c := range map[string]struct {
		accepted Losses
		account  rebuild.Account
		want     bool
	}{
		"named reasons need none": {Losses{}, rebuild.Account{Filtered: 1, RepeatedKey: 1, Expired: 1, OnlyInBronze: 1}, true},
		"no consent":              {Losses{}, rebuild.Account{NewRetention: 1}, false},
		"the same losses":         {Losses{byAt, 2}, rebuild.Account{NewRetention: 7, MissingFiles: 2}, true},
		"another file":            {Losses{byAt, 2}, rebuild.Account{MissingFiles: 3}, false},
		"another retention":       {Losses{bySignup, 0}, rebuild.Account{NewRetention: 1}, false},
	} {
		if got := c.accepted.Cover(c.account, byAt); got != c.want {
			t.Errorf("%s: Cover is %t", name, got)
		}
	}
}
