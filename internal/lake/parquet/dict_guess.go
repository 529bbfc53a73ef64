package parquet

import "encoding/binary"

// A dictionary has usually left the processor's cache when the next rows of its column arrive, and one lookup after the other would wait
// for each slot and each entry in turn. So this file first guesses the entries of many values from their first slots, in a loop without
// branches whose loads overlap. Only a value whose guess is wrong needs the ordinary lookup.

// guess replaces each hash with the entry in its first slot, or with a number above all entries if that slot is free.
func (d *dictionary) guess(hashes []uint32) {
	mask := uint32(len(d.slots) - 1)
	for i, h := range hashes {
		hashes[i] = d.slots[h&mask] - 1
	}
}

// findNumbers sets the entries of some values of eight bytes, and adds the new ones to the dictionary.
func (c *ColumnWriter) findNumbers(entries []uint32, values []uint64) {
	d := c.dict
	for i, value := range values {
		entries[i] = hashNumber(value)
	}
	d.guess(entries)

	for i, value := range values {
		if entries[i] < d.n && binary.LittleEndian.Uint64(d.plain[8*entries[i]:]) == value {
			continue
		}

		entry, isNew := d.w8(value)
		entries[i] = entry
		if isNew {
			c.seen8(&c.chunk, value)
		}
	}
}

// findTexts is like findNumbers, for the values between some offsets of data.
func (c *ColumnWriter) findTexts(entries []uint32, data []byte, offs []int32) {
	d := c.dict
	for i := range entries {
		entries[i] = hashText(data[offs[i]:offs[i+1]])
	}
	d.guess(entries)

	for i, guess := range entries {
		value := data[offs[i]:offs[i+1]]
		if guess < d.n && string(d.text(guess)) == string(value) {
			continue
		}

		entry, isNew := d.bytes(value)
		entries[i] = entry
		if isNew && c.order == BytesOrder {
			c.chunk.addBytes(value)
		}
	}
}
