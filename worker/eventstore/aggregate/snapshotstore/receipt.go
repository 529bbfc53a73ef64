package snapshotstore

import (
	"context"
	"iter"
	"strings"
	"time"
)

// A receipt is an Entry that says what a command did, under the id by which it is asked for. Last is the time at which it expires.
// Its key begins with a slash, as that of no aggregate does, so a release that has no receipts merely carries them along.
const receiptPrefix = "/"

func receiptKey(id [16]byte) string { return receiptPrefix + string(id[:]) }

// Receipt returns an entry by which Set.Receipt finds a command, at least until a time.
func Receipt(id [16]byte, did Did, until time.Time) *Entry {
	return &Entry{Key: receiptKey(id), First: until.UnixMicro(), Last: until.UnixMicro(), Did: []Did{did}}
}

// HasReceipt reports whether the Set may have a receipt. If it returns false there is none.
func (s *Set) HasReceipt(id [16]byte) bool { return s.Has(receiptKey(id)) }

// Receipt returns the command of a receipt, or the zero Did.
func (s *Set) Receipt(ctx context.Context, id [16]byte) (Did, error) {
	e, err := s.Get(ctx, receiptKey(id))
	if err != nil || e == nil || len(e.Did) == 0 {
		return Did{}, err
	}
	return e.Did[0], nil
}

// unexpired returns entries without the receipts that have expired.
func unexpired(entries iter.Seq2[*Entry, error], now time.Time) iter.Seq2[*Entry, error] {
	return func(yield func(*Entry, error) bool) {
		for e, err := range entries {
			if err == nil && strings.HasPrefix(e.Key, receiptPrefix) && e.Last < now.UnixMicro() {
				continue
			}
			if !yield(e, err) {
				return
			}
		}
	}
}
