package index

import (
	"errors"
	"math"
	"slices"
	"sort"
	"unsafe"
)

// Move is the new place of a row whose file was rewritten.
type Move struct {
	// Was has the hash, the file and the row of the entry. If it has no mark, all entries of its hash are searched.
	Was       Entry
	File, Row uint32
}

const (
	// fetchAhead is the number of entries in memory that are prefetched at once.
	fetchAhead = 64
	// movesPerCheck is the number of moves after which MoveSome asks whether it should stop.
	movesPerCheck = 1024
	moveBytes     = int64(unsafe.Sizeof(Move{}))
)

var errMovedRowMissing = errors.New("the key index on disk is missing a row that was moved to another file")

// MoveAll redirects entries, and keeps the slice. It returns false if it finds that one of them does not exist.
//
// Changing an entry on disk takes several microseconds, and a compaction moves up to millions. So those moves are only queued. Each is
// made before its hash is next used, or by MoveSome, so that no caller sees the old place. If its entry is missing then, Err reports that.
func (x *Index) MoveAll(moves []Move) bool {
	for i := range moves {
		x.joinBounds(moves[i].Was.File, moves[i].File)
	}
	return moveAll(&x.Table, &x.disk, moves)
}

// MoveSome makes queued moves until enough returns true, and reports whether there were any.
//
// Deprecated: The product keeps a large index as runs in the lake (see Lake).
func (x *Index) MoveSome(enough func() bool) bool { return x.disk.moveSome(enough) }

// MoveAll is like Index.MoveAll. Spot.Entry returns the old place of a version.
func (p *Past) MoveAll(moves []Move) bool { return moveAll(&p.mem, &p.disk, moves) }

// MoveSome is like Index.MoveSome.
//
// Deprecated: The product keeps a large index as runs in the lake (see Lake).
func (p *Past) MoveSome(enough func() bool) bool { return p.disk.moveSome(enough) }

func moveAll(memory *Table, d *disk, moves []Move) bool {
	d.moveRest() // The new moves may begin where earlier ones end.
	onDisk := moves[:0]
	for i, m := range moves {
		if i%fetchAhead == 0 {
			for k := i; k < min(i+fetchAhead, len(moves)); k++ {
				d.queue.touched += memory.Touch(moves[k].Was.Hash)
			}
		}
		if !memory.Move(m.Was, m.File, m.Row) {
			onDisk = append(onDisk, m)
		}
	}
	if len(onDisk) == 0 {
		return true
	}
	slices.SortFunc(onDisk, func(a, b Move) int { return DiskOrder(a.Was, b.Was) })
	d.queue = moveQueue{moves: onDisk, bytes: int64(cap(onDisk)) * moveBytes}
	return len(onDisk) <= d.len()
}

// moveQueue has the moves of entries on disk that have not been made yet. Such an entry may have the number of a file that was dropped,
// and even given to another file.
type moveQueue struct {
	moves   []Move // in DiskOrder; the File of a move that was made out of turn is madeAlready
	bytes   int64
	touched uint64 // keeps the compiler from eliminating the prefetches
}

const madeAlready = math.MaxUint32

// moveSome makes the first moves of the queue until enough returns true, and reports whether there were any.
func (d *disk) moveSome(enough func() bool) bool {
	q := &d.queue
	if len(q.moves) == 0 {
		return false
	}
	for len(q.moves) > 0 {
		n := min(movesPerCheck, len(q.moves))
		d.make(q.moves[:n])
		q.moves = q.moves[n:]
		if enough() {
			break
		}
	}
	if len(q.moves) == 0 {
		*q = moveQueue{}
	}
	return true
}

// moveRest empties the queue.
func (d *disk) moveRest() { d.moveSome(func() bool { return false }) }

// moveHashes makes the queued moves of the hashes whose Lo is between first and last, inclusive.
func (d *disk) moveHashes(first, last uint64) {
	moves := d.queue.moves
	if len(moves) == 0 {
		return
	}
	from := sort.Search(len(moves), func(i int) bool { return moves[i].Was.Hash.Lo >= first })
	to := sort.Search(len(moves), func(i int) bool { return moves[i].Was.Hash.Lo > last })
	// The moves of a hash are made from the first to the last, and one hash can have very many.
	if first == last && from < to && moves[to-1].File == madeAlready {
		return
	}
	d.make(moves[from:to])
}

// moveShards makes the queued moves of the shards [begin, end).
func (d *disk) moveShards(begin, end int) {
	const shift = 64 - shardBits
	d.moveHashes(uint64(begin)<<shift, uint64(end-1)<<shift|(1<<shift-1))
}

// make changes the entries of some queued moves.
func (d *disk) make(moves []Move) {
	for i := range moves {
		m := &moves[i]
		if m.File == madeAlready {
			continue
		}
		if !d.search(m.Was, d.redirect(m.File, m.Row)) {
			d.fail(errMovedRowMissing)
		}
		m.File = madeAlready
	}
}
