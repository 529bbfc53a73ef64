package mysql

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"sync"

	"sluice.io/sluice/connectors/capture"
)

const (
	// columnHashLen is the length of the result of columnHash.
	columnHashLen = 8
	// maxDropped limits the dropped columns that a position remembers.
	maxDropped = 512
)

// columnHistory is what the log has shown about columns, and what the catalog therefore cannot tell any more. Unlike PostgreSQL's, that
// catalog keeps no trace of a dropped column, nor a version of a column's definition.
type columnHistory struct {
	// dropped has the hashes of the columns that were dropped or renamed. It is stored in each position. It only grows, so that reading
	// a statement again has the same result.
	dropped string
	// redefined has the commit of the last MODIFY of each column, until a poll of the catalog has seen its result.
	redefined map[string]uint64
}

// emptyColumns has the hashes of the columns that the log has seen added without values. The catalog cannot tell such a column from a
// renamed one, or from one that was filled with the default that it has since got. The log and the Database share it.
type emptyColumns struct {
	mu     sync.Mutex
	hashes map[string]bool
}

// follow takes the effect of a statement. A column that is forgotten is merely in doubt again.
func (c *emptyColumns) follow(id capture.TableID, e effect) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.hashes == nil || len(c.hashes) >= maxDropped || (e.kind == redefinesColumn && e.text == "") {
		c.hashes = map[string]bool{}
	}
	c.hashes[columnHash(id, e.text)] = e.kind == addsColumn
}

func (c *emptyColumns) has(id capture.TableID, column string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hashes[columnHash(id, column)]
}

func columnHash(id capture.TableID, column string) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(id.Schema+"\x00"+id.Name+"\x00"+strings.ToLower(column))))
}

func (h *columnHistory) wasDropped(id capture.TableID, column string) bool {
	hash := columnHash(id, column)
	for known := range slices.Chunk([]byte(h.dropped), columnHashLen) {
		if string(known) == hash {
			return true
		}
	}
	return false
}

// drop remembers a dropped column, and reports whether there was room for it.
func (h *columnHistory) drop(id capture.TableID, column string) bool {
	if h.wasDropped(id, column) {
		return true
	}
	if len(h.dropped) >= maxDropped*columnHashLen {
		return false
	}
	h.dropped += columnHash(id, column)
	return true
}

// redefine remembers a new definition of a column, and reports whether it replaces one that no poll has seen. That one may have cut
// or rounded the values.
func (h *columnHistory) redefine(id capture.TableID, column string, commit uint64) bool {
	if h.redefined == nil {
		h.redefined = map[string]uint64{}
	}
	hash := columnHash(id, column)
	_, unseen := h.redefined[hash]
	h.redefined[hash] = commit
	return unseen
}

// polled forgets the definitions that a poll has seen. The log must have been read exactly up to that poll's end.
func (h *columnHistory) polled(end uint64) {
	maps.DeleteFunc(h.redefined, func(_ string, commit uint64) bool { return commit < end })
}
