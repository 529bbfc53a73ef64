package bronze

import (
	"time"
	"unsafe"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/packed"
)

// ChangeCache passes the packed changes of committed versions to those who merge on this node.
type ChangeCache interface {
	// Wanted reports whether anybody needs the changes. If not, the changes of records decoded in the meantime are dropped.
	Wanted() bool
	// Expect says that a version, or a later one, is about to be committed to the table with this id. Until done is called, but no
	// longer than wait, followers that find such a version in the log should wait for its offer rather than read its files.
	Expect(table string, version int64, wait time.Duration) (done func())
	// Offer passes on all changes of a version, which take the given number of bytes. It may wait for room, but no longer than wait,
	// since bronze does not depend on silver.
	Offer(table string, version int64, packs []*packed.Pack, bytes int64, wait time.Duration)
	// Skip announces a version whose changes were dropped.
	Skip(table string, version int64)
}

// HotBytes returns approximately how much memory it takes to keep an unpacked change, including its record.
func HotBytes(c *connectors.Change) int64 {
	n := changeBytes + valueBytes*int64(len(c.Key.Values)+len(c.Before.Values)+len(c.After.Values))
	if c.Record != nil && c.Sub == 0 {
		n += int64(len(c.Record.Key)+len(c.Record.Value)) + recordBytes
		if c.Record.Schemas != nil { // its texts were derived from the bytes and take memory of their own
			n += int64(len(c.Raw.Before) + len(c.Raw.After) + len(c.Raw.Source) + len(c.Raw.Transaction))
		}
	}
	return n
}

const (
	changeBytes = int64(unsafe.Sizeof(connectors.Change{}))
	valueBytes  = int64(unsafe.Sizeof(connectors.Value{}))
	recordBytes = int64(unsafe.Sizeof(connectors.Record{}))
)
