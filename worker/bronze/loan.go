package bronze

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sys/poison"
)

// lender gives a decoder records whose memory is going to be reused.
type lender struct {
	dec connectors.Decoder
	// forgets reports whether the decoder keeps no reference to records (connectors.Recycler).
	forgets bool
}

func newLender(dec connectors.Decoder) lender { return lender{dec, connectors.Recycle(dec)} }

// lend returns the record to decode: r itself, or a copy for a decoder that may keep it.
func (l *lender) lend(r *connectors.Record) *connectors.Record {
	if !l.forgets || overwrites(r) {
		return r.Clone()
	}
	return r
}

// reclaim ends the use of a record that lend has returned, and of its changes.
func (l *lender) reclaim(r *connectors.Record) {
	l.forgets = connectors.Recycle(l.dec)
	if l.forgets && overwrites(r) {
		poison.Bytes(r.Key)
		poison.Bytes(r.Value)
		for _, h := range r.Headers {
			poison.Bytes(h.Value)
		}
		*r = connectors.Record{}
	}
}

// overwrites reports whether a test lends a copy of a record and overwrites it afterwards. Every other record takes the usual path.
func overwrites(r *connectors.Record) bool { return poison.On && r.Offset%2 == 0 }
