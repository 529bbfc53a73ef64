package lakeformat_test

import (
	"encoding/base64"
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

const hex = "65f2c0de5e1b2c0001a7d3f4"

// Tables store these forms and texts, so they must stay as they are.
func TestStoredTexts(t *testing.T) {
	forms := [3]string{"id:other", "id:text", "id:hex"}
	if got := [3]string{lakeformat.DocumentIDForm(hex), lakeformat.DocumentIDForm(`"7"`),
		lakeformat.DocumentIDForm(`"` + hex + `"`)}; got != forms {
		t.Errorf("the forms are %q", got)
	}

	for strict, want := range map[string][3]string{
		`"u-17"`:        {"u-17", "u-17", "u-17"},
		`"\u00e9\\"`:    {`é\`, `é\`, `é\`},
		`""`:            {"", "", ""},
		`"01001"`:       {"01001", "01001", "01001"},
		`"{A-1}"`:       {"{A-1}", "{A-1}", "{A-1}"},
		`"1"`:           {`"1"`, "1", "1"},
		`1`:             {"1", `{"$numberLong":"1"}`, `{"$numberLong":"1"}`},
		`2.5`:           {"2.5", `{"$numberDouble":"2.5"}`, `{"$numberDouble":"2.5"}`},
		hex:             {hex, hex, `{"$oid":"` + hex + `"}`},
		`"` + hex + `"`: {`"` + hex + `"`, `"` + hex + `"`, hex},
		`"null"`:        {`"null"`, `"null"`, `"null"`},
		`{"a":"b"}`:     {`{"a":"b"}`, `{"a":"b"}`, `{"a":"b"}`},
	} {
		for i, form := range forms {
			if got := lakeformat.StoredDocumentID(strict, form); got != want[i] || !lakeformat.IsDocumentIDForm(form) {
				t.Errorf("%s in the form %s is %s, want %s", strict, form, got, want[i])
			}
		}
	}
}

func TestStoredBytes(t *testing.T) {
	const bytes = `"fourteen bytes"` // It is also the strict form of a string.
	uuid := func(subtype string) string {
		return `{"$binary":{"base64":"` + base64.StdEncoding.EncodeToString([]byte(bytes)) + `","subType":"` + subtype + `"}}`
	}

	choice := lakeformat.DocumentIDChoice{}
	for _, subtype := range []string{"03", "04"} {
		form := choice.Form("id:other", uuid(subtype))
		expect.Equal(t, form, "id:binary-"+subtype)
		for strict, want := range map[string]string{uuid(subtype): bytes, uuid("00"): uuid("00"), bytes: bytes + " ", hex: hex, "17": "17"} {
			expect.Equal(t, lakeformat.StoredDocumentID(strict, form), want)
		}
	}

	expect.Equal(t, choice.Form("id:other", uuid("00")), "id:other")
	expect.Equal(t, lakeformat.DocumentIDChoice{AsText: true}.Form("id:other", uuid("04")), "id:uuid-as-text")
}

// Any text that an id becomes may itself be the id of another document.
func TestDifferentIDsStayDifferent(t *testing.T) {
	for _, form := range []string{"id:other", "id:text", "id:hex"} {
		ids := []string{"1", "-1", "2.5", "1e+21", hex, "123456789012345678901234", "true", "false", "null", "{}", `{"a":1}`, `"a"`, `""`}
		for i := range 200 {
			for _, text := range []string{ids[i], lakeformat.StoredDocumentID(ids[i], form)} {
				quoted, _ := json.Marshal(text) // A string cannot fail.
				ids = append(ids, string(quoted))
			}
		}

		owners := map[string]string{}
		for _, id := range ids {
			text := lakeformat.StoredDocumentID(id, form)
			if owner, taken := owners[text]; taken && owner != id {
				t.Fatalf("in the form %s, both %s and %s become %s", form, owner, id, text)
			}
			owners[text] = id
		}
	}
}
