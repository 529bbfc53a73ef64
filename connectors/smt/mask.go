package smt

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/internal/derived"
	"sluice.io/sluice/connectors/schema"
)

const (
	maskKey = "silver.columns.mask"
	saltKey = "silver.columns.mask.salt"
)

// newHash returns the masks of silver.columns.mask. A value becomes hex(SHA-256(salt ‖ text)), in images and in keys,
// so that equal values stay equal and masked keys still identify rows. NULL and missing columns stay as they are.
func newHash(columns []string, salt string) (editor, error) {
	if salt == "" {
		return nil, wrong(saltKey, "silver.columns.mask needs a salt: without one, guessable values can be recovered from their hashes")
	}
	type plan struct {
		shape *connectors.Shape
		at    []int
	}

	derive := func(old *connectors.Shape) (plan, error) {
		p := plan{shape: old}
		for i := range old.Names {
			if lists(columns, old, i) {
				p.at = append(p.at, i)
			}
		}

		if len(p.at) > 0 && (old.Types != nil || old.Declared != nil) {
			p.shape = copyShape(old)
			for _, i := range p.at {
				put(p.shape, old.Names[i], schema.Of(schema.String))
				declareMasked(p.shape, old, i)
			}
		}
		return p, nil
	}

	var known plans[plan]
	hash := &hasher{salt: salt}
	return func(_ *connectors.Change, r connectors.Row) (connectors.Row, error) {
		p, err := known.get(r.Shape, derive)
		if err != nil || len(p.at) == 0 {
			return r, err
		}

		out := connectors.Row{Shape: p.shape, Values: slices.Clone(r.Values)}
		rescued := map[int]string{}
		for _, x := range r.Rescued() {
			if slices.Contains(p.at, x.Column) {
				rescued[x.Column] = x.Text // the text that the event had, which is exact
			} else {
				out.Rescue(x)
			}
		}

		for _, i := range p.at {
			if text, ok := rescued[i]; ok {
				out.Values[i] = hash.value(connectors.Text(text))
			} else if r.Values[i].State == connectors.Present {
				out.Values[i] = hash.value(r.Values[i])
			}
		}
		return out, nil
	}, nil
}

// declareMasked keeps the type of column i of the shape old, if its values have other masks when they arrive without a schema.
func declareMasked(masked, old *connectors.Shape, i int) {
	if old.Types == nil || old.Types[i].Kind == schema.String || (formAt(old, i) == "" && old.Types[i].Kind != schema.Array) {
		return
	}

	d := masked.Declared[old.Names[i]]
	d.MaskedType = old.Types[i]
	d.MaskedForm = formAt(old, i)
	declare(masked, old.Names[i], d)
}

// BeforeMask makes silver.columns.mask hash the values that edit returns for each row or key of a change.
func (c *Chain) BeforeMask(edit func(*connectors.Change, connectors.Row) connectors.Row) {
	if mask := c.mask; mask != nil {
		c.mask = func(change *connectors.Change, r connectors.Row) (connectors.Row, error) {
			return mask(change, edit(change, r))
		}
	}
}

// MaskOf returns what silver.columns.mask makes of a text, or of the number or boolean that it spells.
func MaskOf(text, salt string) string {
	hash := hasher{salt: salt}
	return hash.value(connectors.Text(text)).Str
}

// hasher masks values.
type hasher struct {
	salt string
	buf  []byte
}

// value returns the mask of a present value.
func (h *hasher) value(v connectors.Value) connectors.Value {
	h.buf = append(h.buf[:0], h.salt...)
	if v.Str != "" && (v.Kind == schema.Long || v.Kind == schema.Double) { // a key's own characters
		h.buf = append(h.buf, v.Str...)
	} else {
		h.buf = appendText(h.buf, &v)
	}
	sum := sha256.Sum256(h.buf)
	return connectors.Text(hex.EncodeToString(sum[:]))
}

// member returns the mask that a member would have as a column.
func (h *hasher) member(m member) connectors.Value {
	if m.inexact != "" {
		return h.value(connectors.Text(m.inexact))
	}
	return h.value(m.value)
}

// addHiddenMembers compiles the paths in the lists of columns to include, exclude and mask.
func (c *Chain) addHiddenMembers(config map[string]string) error {
	for _, e := range []*memberEditor{newMemberEditor(including, list(config[includeKey])),
		newMemberEditor(excluding, list(config[excludeKey])), newMemberEditor(masking, list(config[maskKey]))} {
		if len(e.paths) > 0 {
			e.delimiters, e.keys, e.hash = derived.Delimiters(config), list(config[keysKey]), &hasher{salt: config[saltKey]}
			c.members = append(c.members, e.edit)
		}
	}
	return nil
}

// appendText appends a value in the notation of SQL. The lengths of nested values separate their parts.
func appendText(dst []byte, v *connectors.Value) []byte {
	if v.State != connectors.Present {
		return append(dst, "null"...)
	}

	switch v.Kind {
	case schema.Boolean:
		return strconv.AppendBool(dst, v.Int != 0)
	case schema.Float, schema.Double:
		return strconv.AppendFloat(dst, v.Float64(), 'g', -1, 64)
	case schema.Decimal:
		return append(dst, decimalText(v)...)
	case schema.String, schema.Binary:
		return append(dst, v.Str...)
	case schema.Date:
		return time.Unix(v.Int*86400, 0).UTC().AppendFormat(dst, time.DateOnly)
	case schema.Timestamp, schema.TimestampNTZ:
		return time.UnixMicro(v.Int).UTC().AppendFormat(dst, "2006-01-02 15:04:05.000000")
	case schema.Array, schema.Map, schema.Struct:
		for _, k := range v.Kids() {
			part := appendText(nil, &k)
			dst = strconv.AppendInt(dst, int64(len(part)), 10)
			dst = append(append(dst, ':'), part...)
		}
		return dst
	}

	return strconv.AppendInt(dst, v.Int, 10)
}
