package evolve

import (
	"encoding/json"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat"
)

// This file has the changes of type that values require, where Delta knows no wider type. Package gather decides when they happen.
//
// A *placeholder* is a text that stands for a missing value. A *code* is any other value without a schema that is not of its column's
// sort, such as "1Z999AA1" among numbers.

// MetaTyping is the field metadata key for a column's Typing.
const MetaTyping = lakeformat.ColumnTyping

// Typing says why a column is text, if that is not the type of its first value.
type Typing string

const (
	// Untyped is a column that has had only placeholders. It is stored as text until another value decides.
	Untyped Typing = "untyped"
	// Retyped is a column that has had another type, which did not hold its values.
	Retyped Typing = "retyped"
)

// Target is a type together with the form of its values.
type Target struct {
	Type schema.Type
	Form string
}

// PlainText holds any scalar value.
var PlainText = Target{Type: schema.Of(schema.String)}

// numberText holds any number with all its digits, and queries compute with it.
var numberText = Target{schema.Of(schema.String), numbersAsText}

// TypingOf returns the Typing of a field, or "".
func TypingOf(f *schema.Field) Typing { return getMeta[Typing](f, MetaTyping) }

// IsPlaceholder reports whether a value stands for a missing one.
func IsPlaceholder(v *connectors.Value) bool {
	return v.State == connectors.Present && v.Kind == schema.String && (v.Str == "" || strings.EqualFold(v.Str, "n/a"))
}

// IsRescuedPlaceholder reports whether the JSON of a rescued value is a placeholder beside numbers or booleans.
func (c *Column) IsRescuedPlaceholder(raw string) bool {
	return c.CountsCodes() && IsPlaceholder(new(RescuedText(raw)))
}

// RescuedText returns a rescued value as a Retyped column stores it.
func RescuedText(raw string) connectors.Value {
	var text string
	if json.Unmarshal([]byte(raw), &text) == nil {
		return connectors.Text(text)
	}

	if number, fits := FromJSON(raw, schema.Of(schema.Double)); fits && strings.Contains(raw, "e") {
		v, _ := FieldText(number)
		return v
	}
	return connectors.Text(raw)
}

func isNumber(k schema.Kind) bool { return k >= schema.Byte && k <= schema.Decimal }

// CountsCodes reports whether enough codes would make a column plain text.
func (c *Column) CountsCodes() bool {
	return isNumber(c.Type.Kind) || c.Type.Kind == schema.Boolean || (c.Typing == Retyped && c.Form == numbersAsText)
}

// Retypes reports whether the policy lets values change the type of a column.
func (c *Columns) Retypes(col int) bool {
	isNeeded := c.policy.Needed != nil && c.policy.Needed(c.Source[col].Source)
	return c.widens() && (c.policy.Type == "" || c.policy.Type == Evolve) && !isNeeded && !c.IsFixed(col)
}

// IsRetyping reports whether a column's values must be converted to another sort to get a type, which is more than a widening.
func IsRetyping(from, to schema.Type) bool {
	becomesText := to.Kind == schema.String && from.Kind != schema.String && hasText(from.Kind)
	return becomesText || (from.Kind == schema.Boolean && integral(to.Kind))
}

// HoldsAsText reports whether a column of text holds the values of two types.
func HoldsAsText(a, b schema.Type) bool { return hasText(a.Kind) && hasText(b.Kind) }

// Outgrows returns the type that a column needs for value i of a row, and reports whether that differs from the one that it has or waits
// for. The result is PlainText for a code.
func (c *Columns) Outgrows(col int, row connectors.Row, i int) (to Target, outgrows bool) {
	have := Target{c.Source[col].Type, c.Source[col].Form}
	if deferred, waits := c.Deferred(col); waits {
		_, form := deferralOf(&c.Schema.Fields[c.Source[col].At])
		have = Target{deferred, form}
	}

	v := row.Values[i]
	if !HoldsAsText(have.Type, schema.Of(v.Kind)) {
		return to, false
	}

	if have.Type.Kind == schema.String {
		_, isNumeral := asNumber(v)
		return PlainText, have.Form == numbersAsText && v.Kind == schema.String && !isNumeral && !declaresNumbers(row.Shape, i)
	}

	if _, fits := ConvertExactly(v, have.Type); fits {
		return to, false
	}
	if row.Shape.Types != nil {
		return c.holderOfTyped(col, have.Type, row.Shape, i), true
	}

	// A form or a declaration gives the values a meaning that they do not show.
	if have.Form != "" || row.Shape.Declared[row.Shape.Names[i]].Type.Kind != schema.Void {
		return to, false
	}

	number, isNumeral := asNumber(v)
	if !isNumeral || !isNumber(have.Type.Kind) {
		return PlainText, true
	}
	return c.holderOfNumber(col, have.Type, number), true
}

// holderOfTyped returns the type that holds a column's values and those that a shape declares in position i.
func (c *Columns) holderOfTyped(col int, have schema.Type, sh *connectors.Shape, i int) Target {
	declared := sh.Types[i]
	wasBoolean := c.Source[col].Type.Kind == schema.Boolean

	switch {
	case wasBoolean && integral(declared.Kind):
		return Target{Type: declared}
	case declaresNumbers(sh, i) && isNumber(have.Kind):
		return numberText
	}
	return PlainText
}

// declaresNumbers reports whether a shape has numbers in position i, which may be sent as text.
func declaresNumbers(sh *connectors.Shape, i int) bool {
	if sh.Types == nil {
		return false
	}
	return isNumber(sh.Types[i].Kind) || (sh.Forms != nil && strings.HasPrefix(sh.Forms[i], connectors.FormScale))
}

// holderOfNumber returns the type that holds a column's numbers and another one.
func (c *Columns) holderOfNumber(col int, have schema.Type, number connectors.Value) Target {
	wider, change := Unify(have, TypeOf(number))
	if _, fits := Convert(number, wider); fits && change == Wider && !c.losesDigits(col, wider) {
		return Target{Type: wider}
	}
	return numberText
}

// asNumber returns a number, or the one that a text spells exactly.
func asNumber(v connectors.Value) (connectors.Value, bool) {
	if v.Kind != schema.String {
		return v, isNumber(v.Kind)
	}
	if n, fits := ConvertExactly(v, schema.Of(schema.Long)); fits {
		return n, true
	}
	return ConvertExactly(v, schema.Of(schema.Double))
}

// ConvertExactly is like Convert, but also reads values of another sort that mean exactly the same, such as "6" for a long.
func ConvertExactly(v connectors.Value, t schema.Type) (connectors.Value, bool) {
	if converted, fits := Convert(v, t); fits {
		return converted, true
	}
	return smt.ConvertExactly(v, t)
}

// losesDigits reports whether a column has had an integer that a wider type does not hold.
func (c *Columns) losesDigits(col int, to schema.Type) bool {
	if c.Source[col].Type.Kind != schema.Long || to.Kind != schema.Double || c.HadLargeInteger == nil {
		return false
	}
	_, waits := c.Deferred(col) // That was checked when it began to wait.
	return !waits && c.HadLargeInteger(col)
}

// Retype gives a column the type that Outgrows has returned. If files store the column, it waits for their rewrite (MetaWiden).
func (c *Columns) Retype(col int, to Target, isStored bool) {
	have := &c.Source[col]
	switch {
	case have.Type.Kind == schema.String: // It only ceases to count as numbers.
		c.becomeText(col, to.Form)
	case isStored:
		c.apply([]need{{col: col, to: to.Type, form: to.Form, later: true}})
	default:
		c.retypeUnstored(col, to)
	}
}

// retypeUnstored changes the type of a column that no file has, and that therefore needs no rewrite.
func (c *Columns) retypeUnstored(col int, to Target) {
	c.apply([]need{{col: col, to: to.Type}})
	delete(c.Widened, c.Source[col].Name)
	setMeta(&c.Schema.Fields[c.Source[col].At], MetaWiden, nil)
	if to.Type.Kind == schema.String {
		c.becomeText(col, to.Form)
	}
}

// becomeText marks a column as Retyped, and replaces what its metadata says about the former type.
func (c *Columns) becomeText(col int, form string) {
	f := &c.Schema.Fields[c.Source[col].At]
	setMeta(f, metaTypeChanges, nil)
	setMeta(f, MetaForm, nil)
	if form != "" {
		setForm(f, form)
	}

	c.Source[col].Form = form
	c.SetTyping(col, Retyped)
}

// SetTyping sets the Typing of a column, or removes it if it is "".
func (c *Columns) SetTyping(col int, typing Typing) {
	f := &c.Schema.Fields[c.Source[col].At]
	if typing == "" {
		setMeta(f, MetaTyping, nil)
	} else {
		setMeta(f, MetaTyping, typing)
	}

	c.Source[col].Typing = typing
	c.Gen++
}

// Type gives an Untyped column the type of its first number or boolean. A stored column stays text if its table is too large to be
// rewritten at once, since text that arrived during the rewrite would lose its place.
func (c *Columns) Type(col int, v connectors.Value, isStored bool) {
	switch to := TypeOf(v); {
	case !isStored:
		c.retypeUnstored(col, Target{Type: to})
	case c.mayWidenNow(col, to):
		c.Ensure(lakeformat.ColRescued, schema.Of(schema.String)) // for the placeholders
		c.apply([]need{{col: col, to: to}})
	}
}

// typesColumn reports whether a row has the first value of an Untyped column.
func (c *Columns) typesColumn(row connectors.Row) bool {
	for k := range c.Source {
		if c.Source[k].Typing != Untyped {
			continue
		}
		if v := row.Get(c.Source[k].Source); v.State == connectors.Present && !IsPlaceholder(&v) {
			return true
		}
	}
	return false
}

// Convert is like the function Convert, but spells numbers in a Retyped column as its rewrite did.
func (c *Column) Convert(v connectors.Value) (connectors.Value, bool) {
	if c.Typing == Retyped {
		return FieldText(v)
	}
	return Convert(v, c.Type)
}
