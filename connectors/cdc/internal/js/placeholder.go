package js

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// DefaultPlaceholder is Debezium's default of unavailable.value.placeholder.
const DefaultPlaceholder = "__debezium_unavailable_value"

// confluentPlaceholder is the default of Confluent's connector for Oracle, which sends it for large objects.
const confluentPlaceholder = "__cflt_unavailable_value"

// Placeholder recognises all forms in which Debezium sends its placeholder for unavailable values: a string, bytes in
// any encoding, an array of one element, an array of character codes, a map, and the UUID of its name.
type Placeholder struct {
	// Text is the placeholder as text, Base64 its bytes as JSON has them, and UUID its name-based UUID.
	Text, Base64, UUID string
	texts              []string // forms of a JSON string
	nested             []string // forms of a JSON array or object, as canonical writes them
	minText, maxText   int
	minNested          int
	maxNested          int
}

// NewPlaceholder returns the forms of a configured placeholder, which is a text, or "hex:" followed by bytes. The default also
// stands for that of Confluent.
func NewPlaceholder(configured string) (*Placeholder, error) {
	if configured == "" {
		configured = DefaultPlaceholder
	}
	raw := configured

	if h, ok := strings.CutPrefix(configured, "hex:"); ok {
		b, err := hex.DecodeString(strings.ReplaceAll(h, " ", ""))
		if err != nil {
			return nil, fmt.Errorf("unavailable.value.placeholder %q: %w", configured, err)
		}
		raw = string(b)
	}

	if raw == "" {
		return nil, fmt.Errorf("unavailable.value.placeholder %q is empty", configured)
	}

	sum := md5.Sum([]byte(raw)) // like java.util.UUID.nameUUIDFromBytes
	sum[6] = sum[6]&0x0f | 0x30
	sum[8] = sum[8]&0x3f | 0x80
	h := hex.EncodeToString(sum[:])
	p := &Placeholder{
		Text:   raw,
		Base64: base64.StdEncoding.EncodeToString([]byte(raw)),
		UUID:   h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:],
	}

	quoted := quote(raw)
	object := "{" + quoted + ":" + quoted + "}" // hstore as JSON text
	p.texts = []string{raw, p.Base64, base64.URLEncoding.EncodeToString([]byte(raw)), hex.EncodeToString([]byte(raw)), object}
	codes := make([]string, len(raw))
	for i := range len(raw) {
		codes[i] = strconv.Itoa(int(int8(raw[i])))
	}

	p.nested = []string{
		"[" + quoted + "]", `["` + p.Base64 + `"]`, `["` + p.UUID + `"]`,
		"[" + strings.Join(codes, ",") + "]", object,
		"[[" + quoted + "," + quoted + "]]", // a map whose key may be null is sent as an array of pairs
	}
	if configured == DefaultPlaceholder {
		other, _ := NewPlaceholder(confluentPlaceholder) // a text is valid
		p.texts = append(p.texts, other.texts...)
	}

	p.minText, p.maxText = bounds(p.texts)
	p.minNested, p.maxNested = bounds(p.nested)
	return p, nil
}

func bounds(texts []string) (lo, hi int) {
	lo = len(texts[0])
	for _, t := range texts {
		lo, hi = min(lo, len(t)), max(hi, len(t))
	}
	return lo, hi
}

// IsText reports whether the whole content of a JSON string is a form of the placeholder.
func (p *Placeholder) IsText(s string) bool {
	if len(s) < p.minText || len(s) > p.maxText {
		return false
	}
	return slices.Contains(p.texts, s)
}

// IsNested reports whether the text of a JSON array or object is a form of the placeholder.
func (p *Placeholder) IsNested(s string) bool {
	if len(s) < p.minNested || len(s) > maxEscape*p.maxNested {
		return false
	}
	if strings.ContainsAny(s, " \t\r\n\\") {
		s = canonical(s)
	}
	return slices.Contains(p.nested, s)
}

// maxEscape is the largest number of bytes of an escaped ASCII character: \u003c.
const maxEscape = 6

// quote returns text as a JSON string in which only quotes and backslashes are escaped.
func quote(text string) string {
	text = string([]rune(text)) // JSON is always UTF-8
	return `"` + strings.NewReplacer(`"`, `\"`, `\`, `\\`).Replace(text) + `"`
}

// canonical returns a JSON array or object without white space between its values, and with its strings escaped as
// quote does it.
func canonical(s string) string {
	var b strings.Builder
	for i := 0; i < len(s); {
		switch s[i] {
		case ' ', '\t', '\r', '\n':
			i++
		case '"':
			end := Skip(s, i)
			if end < 0 {
				return s
			}

			var text string
			if err := json.Unmarshal([]byte(s[i:end]), &text); err != nil {
				return s
			}
			b.WriteString(quote(text))
			i = end
		default:
			b.WriteByte(s[i])
			i++
		}
	}

	return b.String()
}
