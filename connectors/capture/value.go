package capture

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math"
	"math/big"
	"math/bits"
	"strconv"
	"unicode/utf8"
)

// The types without a logical name.
var (
	Boolean = Type{Base: "boolean"}
	Int16   = Type{Base: "int16"}
	Int32   = Type{Base: "int32"}
	Int64   = Type{Base: "int64"}
	Float   = Type{Base: "float"}
	Double  = Type{Base: "double"}
	String  = Type{Base: "string"}
	Bytes   = Type{Base: "bytes"}
)

// Named returns a logical type. Parameters alternates names and values.
func Named(base, name string, parameters ...string) Type {
	return Type{Base: base, Name: name, Parameters: parameters}
}

// ArrayOf returns the type of arrays with such elements.
func ArrayOf(items Type) Type { return Type{Base: "array", Items: &items} }

// Append appends the JSON for a value that the database has printed as text. Its error does not hold the value.
type Append = func(dst, text []byte) ([]byte, error)

// plain marks the bytes that stand for themselves in a JSON string.
var plain = func() (p [256]bool) {
	for c := ' '; c < utf8.RuneSelf; c++ {
		p[c] = c != '"' && c != '\\'
	}
	return p
}()

// AppendString appends text as a JSON string, with the escapes that Kafka Connect uses, since a key's bytes select its partition.
// Bytes that are not UTF-8 become U+FFFD.
func AppendString(dst, text []byte) []byte {
	const digits = "0123456789ABCDEF"
	dst = append(dst, '"')
	from := 0
	for i := 0; i < len(text); {
		c := text[i]
		if plain[c] {
			i++
			continue
		}

		if r, n := utf8.DecodeRune(text[i:]); n > 1 && r <= 0xFFFF {
			i += n
			continue
		} else if n > 1 { // Jackson writes surrogates
			dst = append(dst, text[from:i]...)
			for _, u := range [2]rune{0xD800 + (r-0x10000)>>10, 0xDC00 + r&0x3FF} {
				dst = append(dst, '\\', 'u', digits[u>>12], digits[u>>8&15], digits[u>>4&15], digits[u&15])
			}
			i += n
			from = i
			continue
		}

		dst = append(dst, text[from:i]...)
		switch short := bytes.IndexByte([]byte("\"\\\b\t\n\f\r"), c); {
		case short >= 0:
			dst = append(dst, '\\', `"\btnfr`[short])
		case c < ' ':
			dst = append(dst, '\\', 'u', '0', '0', digits[c>>4], digits[c&15])
		default:
			dst = utf8.AppendRune(dst, utf8.RuneError)
		}

		i++
		from = i
	}

	return append(append(dst, text[from:]...), '"')
}

// AppendFloat appends a number from its text. NaN and the infinities are strings.
func AppendFloat(dst, text []byte) []byte {
	if notFinite(text) {
		return AppendString(dst, text)
	}
	dst = append(dst, text...)
	if !bytes.ContainsAny(text, ".eE") {
		dst = append(dst, ".0"...)
	}
	return dst
}

func notFinite(text []byte) bool {
	return string(text) == "NaN" || string(text) == "Infinity" || string(text) == "-Infinity"
}

// AppendBase64 appends a value of the type bytes.
func AppendBase64(dst, raw []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(dst, '"'), raw), '"')
}

// BinaryOf returns the type of binary columns, and the function that appends their bytes.
func (m Modes) BinaryOf() (Type, func(dst, raw []byte) []byte) {
	switch m.Binary {
	case "base64":
		return String, AppendBase64
	case "base64-url-safe":
		return String, func(dst, raw []byte) []byte {
			return append(base64.URLEncoding.AppendEncode(append(dst, '"'), raw), '"')
		}
	case "hex":
		return String, func(dst, raw []byte) []byte { return append(hex.AppendEncode(append(dst, '"'), raw), '"') }
	}

	return Bytes, AppendBase64
}

const (
	decimal         = "org.apache.kafka.connect.data.Decimal"
	variableDecimal = "io.debezium.data.VariableScaleDecimal"
)

// IsTextNumber reports whether silver stores the numbers of a type as text: their scale varies, or they have more than 38 digits.
func (t Type) IsTextNumber() bool {
	const maxDigits = 38
	for i := 0; t.Name == decimal && i+1 < len(t.Parameters); i += 2 { // the scale and the precision
		if digits, _ := strconv.Atoi(t.Parameters[i+1]); digits > maxDigits {
			return true
		}
	}
	return t.Name == variableDecimal
}

var errDecimal = errors.New("the value is not a decimal number of the column's scale")

// ErrNotFinite comes with a valid result, in which null stands for NaN or an infinity.
var ErrNotFinite = errors.New("a decimal is not finite")

// DecimalOf returns the type of decimal columns, and the function for their text. With a precision of 0 the type names none.
// A precise decimal cannot hold NaN and the infinities: they are null, as with Debezium, and the error is ErrNotFinite.
func (m Modes) DecimalOf(precision, scale int) (Type, Append) {
	if t, f := m.looseDecimal(); f != nil {
		return t, f
	}
	t := Named("bytes", decimal, "scale", strconv.Itoa(scale))
	if precision > 0 {
		t.Parameters = append(t.Parameters, "connect.decimal.precision", strconv.Itoa(precision))
	}

	return t, func(dst, text []byte) ([]byte, error) {
		if notFinite(text) {
			return append(dst, "null"...), ErrNotFinite
		}
		return appendUnscaled(dst, text, scale)
	}
}

// VariableDecimal is DecimalOf for columns whose values each have their own scale.
func (m Modes) VariableDecimal() (Type, Append) {
	if t, f := m.looseDecimal(); f != nil {
		return t, f
	}
	t := Type{
		Base:   "struct",
		Name:   variableDecimal,
		Doc:    "Variable scaled decimal",
		Fields: []Field{{Name: "scale", Type: Int32}, {Name: "value", Type: Bytes}},
	}

	return t, func(dst, text []byte) ([]byte, error) {
		if notFinite(text) {
			return append(dst, "null"...), ErrNotFinite
		}
		_, fraction, _ := bytes.Cut(text, []byte("."))
		dst = strconv.AppendInt(append(dst, `{"scale":`...), int64(len(fraction)), 10)
		dst, err := appendUnscaled(append(dst, `,"value":`...), text, len(fraction))
		return append(dst, '}'), err
	}
}

// looseDecimal returns the type and function for the modes other than precise, or else no function.
func (m Modes) looseDecimal() (Type, Append) {
	switch m.Decimal {
	case "string":
		return String, func(dst, text []byte) ([]byte, error) { return AppendString(dst, text), nil }
	case "double":
		return Double, func(dst, text []byte) ([]byte, error) {
			f, err := strconv.ParseFloat(string(text), 64)
			switch {
			case err != nil && !errors.Is(err, strconv.ErrRange):
				return dst, errDecimal
			case math.IsInf(f, 1):
				return append(dst, `"Infinity"`...), nil
			case math.IsInf(f, -1):
				return append(dst, `"-Infinity"`...), nil
			}

			var buf [32]byte
			return AppendFloat(dst, strconv.AppendFloat(buf[:0], f, 'g', -1, 64)), nil
		}
	}

	return Type{}, nil
}

// appendUnscaled appends text times 10^scale as the shortest two's complement, in base64.
func appendUnscaled(dst, text []byte, scale int) ([]byte, error) {
	text, negative := bytes.CutPrefix(text, []byte("-"))
	whole, fraction, _ := bytes.Cut(text, []byte("."))
	var room [64]byte
	digits := append(append(room[:0], whole...), fraction...)
	if len(digits) == 0 {
		return dst, errDecimal
	}

	for range scale - len(fraction) {
		digits = append(digits, '0')
	}

	for range len(fraction) - scale {
		if last := len(digits) - 1; last >= 0 {
			if digits[last] != '0' {
				return dst, errDecimal
			}
			digits = digits[:last]
		}
	}

	var out [17]byte
	number := out[:]

	if len(digits) > 38 {
		n, ok := new(big.Int).SetString(string(digits), 10)
		if !ok || n.Sign() < 0 {
			return dst, errDecimal
		}
		number = n.FillBytes(make([]byte, n.BitLen()/8+2))
	} else if !fill128(out[1:], digits) {
		return dst, errDecimal
	}

	if negative {
		carry := true
		for i := len(number) - 1; i >= 0; i-- {
			number[i] = ^number[i]
			if carry {
				number[i]++
				carry = number[i] == 0
			}
		}
	}

	for len(number) > 1 && ((number[0] == 0 && number[1] < 0x80) || (number[0] == 0xFF && number[1] >= 0x80)) {
		number = number[1:]
	}
	return AppendBase64(dst, number), nil
}

// fill128 writes a number of at most 38 digits to 16 bytes, and reports whether all are digits.
func fill128(out, digits []byte) bool {
	var high, low uint64
	for _, c := range digits {
		if c < '0' || c > '9' {
			return false
		}
		var over, carry uint64
		over, low = bits.Mul64(low, 10)
		low, carry = bits.Add64(low, uint64(c-'0'), 0)
		high = high*10 + over + carry
	}

	binary.BigEndian.PutUint64(out, high)
	binary.BigEndian.PutUint64(out[8:], low)
	return true
}
