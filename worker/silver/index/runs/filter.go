package runs

import (
	"context"
	"hash/crc32"
	"slices"

	"sluice.io/sluice/worker/silver/merge/fold"
)

// A filter is a Bloom filter of the hashes in one part. It lets a lookup skip the runs that lack its key, which for a new key is all of
// them.
//
// Filters are derived from the local copy of a run and stored only there. The lake never has them, so they need no format that other
// releases must read, and an erasure has nothing more to delete.
//
// All bits of a hash are in one bucket, so a test costs one cache miss. It sets one bit in each lane of the bucket.
type filter []byte

const (
	filterLanes, laneBytes, laneBits = 8, 4, 5
	bucketBytes                      = filterLanes * laneBytes
	// hashBytes is the size of a filter for each hash. About one absent hash in 750 then passes it.
	hashBytes = 2
	// pickBits is the number of bits of a probe that choose its bit in each lane. The others choose the bucket.
	pickBits = filterLanes * laneBits
)

// A probe has the bits of a hash that a filter uses. It leaves out the first ones, which are nearly equal throughout a part.
type probe uint64

func probeOf(h fold.Hash) probe { return probe(uint64(h.Hi)<<pickBits | h.Lo&(1<<pickBits-1)) }

// filterBytes returns the size of a filter for a number of hashes.
func filterBytes(hashes int64) int64 { return (hashes*hashBytes/bucketBytes + 1) * bucketBytes }

// filterRoom returns the largest size that the filter of a part may have.
func filterRoom(partSize int64) int64 { return filterBytes(partSize / recordSize) }

func newFilter(probes []probe) filter {
	f := make(filter, filterBytes(int64(len(probes))))
	for _, p := range probes {
		b := f.bucket(p)
		for lane := range filterLanes {
			at, mask := p.bit(lane)
			b[at] |= mask
		}
	}
	return f
}

func (f filter) bucket(p probe) *[bucketBytes]byte {
	i := uint64(p>>pickBits) * uint64(len(f)/bucketBytes) >> (64 - pickBits)
	return (*[bucketBytes]byte)(f[i*bucketBytes:])
}

// bit returns the byte of a bucket, and the bit in it, that p has in a lane.
func (p probe) bit(lane int) (at int, mask byte) {
	n := int(p>>(lane*laneBits)) & (1<<laneBits - 1)
	return lane*laneBytes + n>>3, 1 << (n & 7)
}

// mayHave returns false only if the part lacks the hash.
func (f filter) mayHave(h fold.Hash) bool {
	p := probeOf(h)
	b := f.bucket(p)
	for lane := range filterLanes {
		if at, mask := p.bit(lane); b[at]&mask == 0 {
			return false
		}
	}
	return true
}

// appendProbe appends the probe of a hash, unless the previous entry had the same.
func appendProbe(probes []probe, h fold.Hash) []probe {
	p := probeOf(h)
	if len(probes) > 0 && probes[len(probes)-1] == p {
		return probes
	}
	return append(probes, p)
}

// storedFilter describes a filter that follows its part in the local file. A damaged filter would hide rows, so it has a checksum.
type storedFilter struct {
	length int64
	sum    uint32
}

func (f filter) stored() *storedFilter {
	return &storedFilter{length: int64(len(f)), sum: crc32.Checksum(f, castagnoli)}
}

// readFilter returns the filter of a part from the local file, or nil if there is no intact one.
func (r *Run) readFilter(p *part) filter {
	s := p.storedFilter.Load()
	if s == nil {
		return nil
	}

	f := filter(r.readLocal(p, Extent{Offset: p.size, Length: s.length}, nil))
	if *f.stored() != *s {
		p.storedFilter.Store(nil) // BuildFilters writes it again.
		return nil
	}
	return f
}

// HasFilters reports whether the local file has the filters of all parts. A Writer makes them, and a download does not.
func (r *Run) HasFilters() bool {
	for i := range r.parts {
		if r.parts[i].storedFilter.Load() == nil {
			return false
		}
	}
	return true
}

// BuildFilters writes the missing filters of a run that was downloaded.
func (r *Run) BuildFilters(ctx context.Context) error {
	var c Cursor
	var probes []probe
	for i := range r.parts {
		p := &r.parts[i]
		if p.storedFilter.Load() != nil {
			continue
		}
		file, err := r.local()
		if err != nil {
			return err
		}

		c.Reset(ctx, r)
		c.Dense = true
		probes = probes[:0]
		for ok := c.seekPart(i); ok && c.part == i; ok = c.Next() {
			probes = appendProbe(probes, c.Entry.Hash)
		}

		if c.Err() != nil {
			return c.Err()
		}
		f := newFilter(probes)
		if _, err := file.WriteAt(f, p.base+p.size); err != nil {
			return r.folder.diskError(err)
		}

		p.storedFilter.Store(f.stored())
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}

	return nil
}

// HoldFilters keeps as many filters in memory as fit in room, releases the others, and returns the bytes that it holds. It must not run
// concurrently with itself or with Candidates.
func (r *Run) HoldFilters(room int64) (held int64) {
	for i := range r.parts {
		p := &r.parts[i]
		s := p.storedFilter.Load()
		if s == nil || held+s.length > room {
			p.heldFilter = nil
		} else if p.heldFilter == nil {
			p.heldFilter = r.readFilter(p)
		}
		held += int64(len(p.heldFilter))
	}

	return held
}

// Candidates returns those of some sorted hashes that the run may have.
func (r *Run) Candidates(hashes []fold.Hash) (found []fold.Hash) {
	for i := range r.parts {
		p := &r.parts[i]
		hashes = hashes[countBelow(hashes, p.first.Hash):]
		within := hashes
		if i+1 < len(r.parts) {
			within = hashes[:countBelow(hashes, r.parts[i+1].first.Hash)]
		}

		// The entries of a hash may begin in the previous part. This one then begins with that hash too, so its filter is enough.
		f := r.filterFor(p, len(within))
		for _, h := range within {
			if f == nil || f.mayHave(h) {
				found = append(found, h)
			}
		}
	}

	return found
}

// filterFor returns the filter of a part for a number of lookups. It returns nil if there is none, or if reading it from the disk would
// cost more than reading their leaves.
func (r *Run) filterFor(p *part, lookups int) filter {
	if p.heldFilter != nil {
		return p.heldFilter
	}
	if s := p.storedFilter.Load(); s == nil || int64(lookups)*leafBytes < s.length {
		return nil
	}
	return r.readFilter(p)
}

// countBelow returns the number of sorted hashes that are below h.
func countBelow(hashes []fold.Hash, h fold.Hash) int {
	n, _ := slices.BinarySearchFunc(hashes, h, fold.ByHash)
	return n
}
