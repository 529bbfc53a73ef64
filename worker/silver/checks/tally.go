package checks

import (
	"regexp"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/text/jsontext"
)

// enoughValues is the number of values after which a field that does not look like a number counts as text for good.
const enoughValues = 1000

var (
	leadingZero = regexp.MustCompile(`^0\d+(\.\d+)?$`)

	// codeName matches the result of words.
	codeName = regexp.MustCompile(`_(id|code|postcode|zipcode|zip|plz|phone|sku|no|nr|number|version|ver|release|icd\d*)$`)
)

func isJSONNumber(text string) bool {
	end, _ := jsontext.Number(text, 0)
	return end == len(text)
}

// lastWords is words for the last part of a path.
func lastWords(path string) string { return words(path[strings.LastIndexByte(path, '.')+1:]) }

// isQuotedAmount reports whether a JSON value is a number in quotes that has a fraction, or whose field is named like an amount. Other
// integers in quotes cannot be told from codes.
func isQuotedAmount(path, raw string) bool {
	text := strings.Trim(raw, `"`)
	return isJSONNumber(text) && (strings.Contains(text, ".") || amountName.MatchString(lastWords(path)))
}

// tally says what a field of text has had. It is stored in memo.NumberTally.
type tally struct {
	// Column is the source column that is the field, or contains it.
	Column string `json:"column"`
	// These count the numbers without quotes, those in quotes, and all other values except "".
	Numbers int `json:"numbers,omitempty"`
	Quoted  int `json:"quoted,omitempty"`
	Others  int `json:"others,omitempty"`

	HasEmpty    bool `json:"empty,omitempty"`
	HasFraction bool `json:"fraction,omitempty"`
	// HasCode reports whether a type of numbers would spoil some digits, such as 007 or an integer beyond a long.
	HasCode bool `json:"code,omitempty"`
	// HasDecimal reports whether a fraction ends with 0, as that of a double never does.
	HasDecimal bool `json:"decimal,omitempty"`
	// Scale is the most digits that a number has after its point.
	Scale int `json:"scale,omitempty"`
}

// add counts a JSON value. wasNumber means that its quotes may be from the column and not from the source.
func (t *tally) add(raw string, wasNumber bool) {
	text := strings.Trim(raw, `"`)
	switch {
	case raw == emptyJSON:
		t.HasEmpty = true
		return
	case !isJSONNumber(text):
		t.HasCode = t.HasCode || leadingZero.MatchString(text)
		t.Others++
		return
	case text == raw || wasNumber:
		t.Numbers++
	default:
		t.Quoted++
	}

	if !strings.ContainsAny(text, ".eE") {
		if _, err := strconv.ParseInt(text, 10, 64); err != nil {
			t.HasCode = true
		}
		return
	}

	_, fraction, _ := strings.Cut(text, ".")
	t.HasFraction = true
	t.HasDecimal = t.HasDecimal || (wasNumber && text != raw && strings.HasSuffix(fraction, "0"))
	t.Scale = max(t.Scale, len(fraction))
}

// verdict returns the Text of the finding about the field at a path and the type that it needs, or "" if it looks like text.
func (t *tally) verdict(path string) (hint, typ string) {
	switch {
	case t.HasCode:
		return "", ""
	case t.Numbers > 0 && t.HasEmpty && t.Others == 0:
		hint = emptyHint
	case codeName.MatchString(lastWords(path)):
		return "", ""
	case t.Numbers > t.Quoted+t.Others:
		hint = emptyHint
	case t.Numbers+t.Quoted > t.Others && (t.HasFraction || amountName.MatchString(lastWords(path))):
		hint = quotedHint
	default:
		return "", ""
	}

	// Amounts in quotes must stay exact. They get room for longer fractions, and for any if they have had none.
	isExact := hint == quotedHint || t.HasDecimal
	switch {
	case isExact && t.Scale <= 9:
		return hint, "decimal(38,9)"
	case isExact && t.Scale <= 18:
		return hint, "decimal(38,18)"
	case t.HasFraction:
		return hint, fractionHint
	}

	return hint, "long"
}
