package packed

import (
	"bytes"
	"strings"
	"unsafe"

	"sluice.io/sluice/connectors"
)

// A merge needs the key and value of a record only if it becomes a dead letter. Most of an envelope is texts that bronze has in columns,
// so a pack keeps only its outline: the value with one byte in the place of each such text. An envelope is JSON, which has no such bytes.
//
// The outlines of one template usually differ only in the times at their end. So its *opening*, the text before the first digit, is a gap
// too. With <…> for a gap, an update that is like its template shrinks in two steps:
//
//	{"before":null,"after":<after>,"source":<source>,"op":"u","ts_ms":1790000000005}
//	<opening>1790000000005}
const (
	gapOpening = iota
	gapSchema
	gapBefore
	gapAfter
	gapSource
	gapTransaction
	gaps
)

func textsOf(raw *connectors.Raw) [gaps]string {
	return [gaps]string{
		gapSchema: raw.Schema, gapBefore: raw.Before, gapAfter: raw.After, gapSource: raw.Source, gapTransaction: raw.Transaction,
	}
}

// strippedMark takes the place of the value's schema in a stripped record, and the opening takes that of the key's.
const strippedMark = "\x00stripped"

// strippedLike returns the Schemas for the stripped records whose template is c.
func strippedLike(c *connectors.Change) *connectors.Schemas {
	opening := appendOutline(nil, c)
	if digit := bytes.IndexAny(opening, "0123456789"); digit >= 0 {
		opening = opening[:digit]
	}
	return &connectors.Schemas{Key: string(opening), Value: strippedMark}
}

// Stripped reports whether a record of a pack has only the outline of its value. It then also lacks its key, unless it is a delete.
func Stripped(r *connectors.Record) bool { return r.Schemas != nil && r.Schemas.Value == strippedMark }

// Restore returns a stripped record as it was before, byte for byte. stored is its change, as it is read from bronze.
func Restore(r *connectors.Record, stored *connectors.Change) *connectors.Record {
	whole := *r
	whole.Key = bytes.Clone(stored.Record.Key)
	whole.Schemas = stored.Record.Schemas
	whole.Value = nil

	texts := textsOf(&stored.Raw)
	outline := bytes.Replace(r.Value, []byte{gapOpening}, []byte(r.Schemas.Key), 1)
	for _, b := range outline {
		if b < gaps {
			whole.Value = append(whole.Value, texts[b]...)
		} else {
			whole.Value = append(whole.Value, b)
		}
	}

	return &whole
}

// isEnvelope reports whether the value of a change's record is JSON of which bronze stores the parts.
func isEnvelope(c *connectors.Change) bool {
	value := c.Record.Value
	return c.Kind == connectors.RowChange && c.Raw.Complete && len(value) > 0 && value[0] == '{' && indexIn(value, c.Raw.Source) >= 0
}

// indexIn returns the index at which s lies in the memory of b, or -1.
func indexIn(b []byte, s string) int {
	at := uintptr(unsafe.Pointer(unsafe.StringData(s))) - uintptr(unsafe.Pointer(unsafe.SliceData(b)))
	if s == "" || len(s) > len(b) || at > uintptr(len(b)-len(s)) {
		return -1
	}
	return int(at)
}

// appendOutline appends the outline of an envelope. Texts that are not in their usual order stay in it.
func appendOutline(b []byte, c *connectors.Change) []byte {
	rest := c.Record.Value
	// The schema is the decoder's copy, so it is recognized by its content.
	const beforeSchema = `{"schema":`
	if after, ok := strings.CutPrefix(text(rest), beforeSchema); ok && strings.HasPrefix(after, c.Raw.Schema) {
		b = append(append(b, beforeSchema...), gapSchema)
		rest = rest[len(beforeSchema)+len(c.Raw.Schema):]
	}

	texts := textsOf(&c.Raw)
	for gap := gapBefore; gap < gaps; gap++ {
		if at := indexIn(rest, texts[gap]); at >= 0 {
			b = append(append(b, rest[:at]...), byte(gap))
			rest = rest[at+len(texts[gap]):]
		}
	}

	return append(b, rest...)
}

// cutOpening replaces the opening of the outline b[from:] with its gap, if it has that opening.
func cutOpening(b []byte, from int, opening string) []byte {
	if !strings.HasPrefix(text(b[from:]), opening) {
		return b
	}
	b[from] = gapOpening
	return append(b[:from+1], b[from+len(opening):]...)
}

// storedRecord locates the key and value of a record in content.records.
type storedRecord struct {
	span      span
	keyLength uint32
	flags     byte
}

// appendRecord stores the key and value of a change's record. If stripped is nil, they stay whole. Otherwise it is that of the template.
func (p *content) appendRecord(c *connectors.Change, stripped *connectors.Schemas) (s storedRecord) {
	strip := stripped != nil
	b, r := p.records, c.Record
	if r.Key != nil && (!strip || c.Op == connectors.Delete) { // the key tells which tombstone belongs to a delete
		s.flags |= hasKey
		s.keyLength = uint32(len(r.Key))
		b = append(b, r.Key...)
	}

	if r.Value != nil {
		s.flags |= hasValue
	}
	if strip {
		b = cutOpening(appendOutline(b, c), len(b), stripped.Key)
	} else {
		b = append(b, r.Value...)
	}

	p.records, s.span = share(b, len(p.records))
	return s
}

// load sets the key and value of r.
func (s storedRecord) load(r *connectors.Record, p *content) {
	b := s.span.in(p.records)
	r.Key, r.Value = nil, nil
	if s.flags&hasKey != 0 {
		r.Key = b[:s.keyLength:s.keyLength]
	}
	if s.flags&hasValue != 0 {
		r.Value = b[s.keyLength:]
	}
}
