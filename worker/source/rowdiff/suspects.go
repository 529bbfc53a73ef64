package rowdiff

import (
	"context"
	"errors"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/source/extsort"
)

// Suspects are the keys that have differed in every comparison so far, by their hashes. They serve callers that cannot stop a table, and so
// find the changes that are under way among the differences. Those are spread over all buckets, so Compare would examine only a few.
type Suspects struct {
	// Partial means that more than MaxExamined keys differed, and that these are a sample.
	Partial bool

	hasher *Hasher
	keys   map[uint64]*examined // The values are nil until Narrow is called.
}

var errEnough = errors.New("enough keys differ")

// FindSuspects reads both sides once, the database first. It sorts their hashes in a temporary directory.
func FindSuspects(ctx context.Context, h *Hasher, tempDir string, sides ...Source) (*Suspects, error) {
	sorter := extsort.New(tempDir)
	defer sorter.Close()

	for side, rows := range sides {
		if err := rows(func(r Row) {
			key, row := h.Hash(r)
			sorter.Add(extsort.Entry{key, uint64(side), row})
		}); err != nil {
			return nil, err
		}
	}

	s := &Suspects{hasher: h, keys: map[uint64]*examined{}}
	var key uint64
	var tallies [2]Tally
	finishKey := func() {
		if tallies[InDatabase] != tallies[InSilver] {
			s.keys[key] = nil
		}
		tallies = [2]Tally{}
	}

	err := sorter.Each(ctx, func(e extsort.Entry) error {
		if e[0] != key {
			finishKey()
			key = e[0]
		}
		if len(s.keys) == MaxExamined {
			return errEnough
		}
		tallies[e[1]].Add(e[2])
		return nil
	})
	finishKey()

	s.Partial = errors.Is(err, errEnough)
	if s.Partial {
		return s, nil
	}
	return s, err
}

// Len returns the number of keys.
func (s *Suspects) Len() int { return len(s.keys) }

// Has reports whether a key is among the suspects.
func (s *Suspects) Has(key uint64) bool {
	_, has := s.keys[key]
	return has
}

// Narrow reads newer states of both sides, which must have the same columns, and keeps the keys that still differ.
func (s *Suspects) Narrow(view *silver.View, sides ...Source) (err error) {
	s.keys, err = examine(view, s.hasher, s.Has, sides)
	return err
}

// Judge adds the result of Narrow to a verdict. The keys that have changed meanwhile are undecided.
func (s *Suspects) Judge(view *silver.View, changed map[uint64]bool, verdict *capture.Verdict) {
	for key, e := range s.keys {
		if changed[key] {
			verdict.Undecided++
			continue
		}
		verdict.SharedKeys = verdict.SharedKeys || (len(s.hasher.Key) > 0 && e.sides[InDatabase].Rows > 1)
		verdict.Keys = append(verdict.Keys, e.judge(view, verdict))
	}

	verdict.Keys = firstKeys(verdict.Keys)
	verdict.Partial = s.Partial
}
