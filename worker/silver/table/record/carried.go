package record

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// carried is the JSON of column _cdc_carried.
type carried struct {
	// Origin identifies the key change that moved the row to its key.
	Origin []byte `json:"origin,omitempty"`
	// Guess is only read: see fold.Image.MarkGuessed.
	Guess bool `json:"guess,omitempty"`
	// Unresolved and Took are as in fold.Image.
	Unresolved bool   `json:"doubt,omitempty"`
	Took       []byte `json:"took,omitempty"`
	// Columns holds, by column, the sequence of the event that supplied the value.
	Columns map[string][]byte `json:"columns"`
	// Late is described in floors.go.
	Late []byte `json:"late,omitempty"`
}

// carriedJSON produces the same output as encoding/json does for carried, but much faster: busy tables need it for every new row.
func carriedJSON(cols *evolve.Columns, img *fold.Image) string {
	b := make([]byte, 0, 1024) // on the stack
	b = append(b, '{')
	if img.Origin != "" {
		b = appendSequence(b, "origin", []byte(img.Origin))
	}
	if img.Unresolved {
		b = append(b, `"doubt":true,`...)
	}

	var buf [64]byte
	if img.Took != (fold.Stamp{}) {
		b = appendSequence(b, "took", img.Took.Append(buf[:0]))
	}

	b = append(b, `"columns":{`...)
	var few [8]int
	cs := few[:0]
	for c := range img.From {
		cs = append(cs, c)
	}

	slices.SortFunc(cs, func(x, y int) int { return strings.Compare(cols.Source[x].Name, cols.Source[y].Name) })
	for _, c := range cs {
		name := cols.Source[c].Name
		if !plainText(name) {
			quoted, err := json.Marshal(name)
			if err != nil {
				continue
			}
			name = string(quoted[1 : len(quoted)-1])
		}

		s := img.From[c]
		b = appendSequence(b, name, s.Append(buf[:0]))
	}

	if len(cs) > 0 {
		b = b[:len(b)-1]
	}
	b = append(b, "},"...)

	var notes [256]byte
	if late := appendLate(notes[:0], img); len(late) > 0 {
		b = appendSequence(b, "late", late)
	}
	b[len(b)-1] = '}'
	return string(b)
}

// appendSequence appends a member and a comma. name is escaped already.
func appendSequence(b []byte, name string, seq []byte) []byte {
	b = append(append(append(b, '"'), name...), `":"`...)
	return append(base64.StdEncoding.AppendEncode(b, seq), `",`...)
}

// plainText reports whether s needs no escaping in JSON.
func plainText(s string) bool {
	for i := range len(s) {
		c := s[i]
		printable := c >= ' ' && c <= '~'
		specialInHTML := c == '<' || c == '>' || c == '&'
		if !printable || specialInHTML || c == '"' || c == '\\' {
			return false
		}
	}
	return true
}

// readCarried parses a row's _cdc_carried value into img.
func readCarried(cols *evolve.Columns, img *fold.Image, text string) error {
	if late, ok := readPlain(cols, img, text); ok {
		return readLate(cols, img, late)
	}
	var x carried
	if err := json.Unmarshal([]byte(text), &x); err != nil {
		return fmt.Errorf("%s: %w", lakeformat.ColCarried, err)
	}

	img.Origin, img.Unresolved = string(x.Origin), x.Unresolved
	if len(x.Took) > 0 {
		s, err := fold.Parse(string(x.Took))
		if err != nil {
			return fmt.Errorf("%s: %w", lakeformat.ColCarried, err)
		}
		img.Took = s
	}

	for name, seq := range x.Columns {
		s, err := fold.Parse(string(seq))
		if err != nil {
			return fmt.Errorf("%s: %w", lakeformat.ColCarried, err)
		}
		setFrom(cols, img, name, s)
	}

	if x.Guess {
		img.MarkGuessed()
	}
	return readLate(cols, img, x.Late)
}

// readPlain is the fast path of readCarried, for the output of carriedJSON for a row without a key change. It returns the member
// late, or false for anything else.
func readPlain(cols *evolve.Columns, img *fold.Image, text string) ([]byte, bool) {
	rest, ok := strings.CutPrefix(text, `{"columns":{"`)
	last, s := "", fold.Stamp{} // most columns of a row come from the same event
	for ok {
		name, after, _ := strings.Cut(rest, `":"`)
		seq, more, _ := strings.Cut(after, `"`)
		var buf [96]byte
		if !plainText(name) || len(seq) > len(buf) {
			return nil, false
		}

		if seq != last {
			b, err := base64.StdEncoding.AppendDecode(buf[:0], []byte(seq))
			if err == nil {
				s, err = fold.Parse(string(b))
			}
			if err != nil {
				return nil, false
			}
			last = seq
		}

		setFrom(cols, img, name, s)
		if more == "}}" {
			return nil, true
		}
		if encoded, isLast := strings.CutPrefix(more, `},"late":"`); isLast {
			late, err := base64.StdEncoding.DecodeString(strings.TrimSuffix(encoded, `"}`))
			return late, err == nil
		}
		rest, ok = strings.CutPrefix(more, `,"`)
	}

	return nil, false
}

// setFrom records which event supplied a column's value. It ignores columns that have since been dropped.
func setFrom(cols *evolve.Columns, img *fold.Image, name string, s fold.Stamp) {
	if i := cols.Named(name); i >= 0 {
		img.SetFrom(i, s)
	}
}

// rescuedJSON returns a row's _rescued_data: the values that did not fit their columns, and the fields that have none.
func rescuedJSON(cols *evolve.Columns, img *fold.Image) string {
	r := evolve.Rescue(maps.Clone(img.Surplus))
	for c, raw := range img.Rescue {
		r.PutRaw(cols.Source[c].Name, raw)
	}
	return r.JSON()
}

// readRescued is the inverse of rescuedJSON.
func readRescued(cols *evolve.Columns, img *fold.Image, text string) {
	var surplus evolve.Rescue
	for name, raw := range evolve.ParseRescue(text) {
		if i := cols.Named(name); i >= 0 {
			img.SetRescue(i, raw)
		} else {
			surplus.PutRaw(name, raw)
		}
	}

	img.Surplus = surplus
}
