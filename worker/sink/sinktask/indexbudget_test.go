package sinktask

import "testing"

const mib = 1 << 20

func TestIndexMemoryIsDividedByNeed(t *testing.T) {
	for _, c := range []struct{ tables, own, others, kept, want int64 }{
		{tables: 31, own: 100, others: 6, want: 250*mib - 31*openTableBytes},
		{tables: 31, own: 100, others: 6, kept: 50, want: 200*mib - 31*openTableBytes},
		{tables: 1, kept: 256, want: 256*mib - openTableBytes},
		{tables: 2, own: 10, others: 240, want: 128*mib - openTableBytes},
		{tables: 2, own: 240, others: 100, want: 156*mib - 2*openTableBytes},
		{tables: 1024, own: 0, others: 300, want: mib / 8},
		{tables: 4096, own: 0, others: 300, want: mib / 32},
	} {
		b := newIndexBudget(1024*mib, newIndexes())
		b.kept.bytes.Store(c.kept * mib)
		var shares []*IndexShare
		for range c.tables {
			shares = append(shares, b.Join(nil))
		}

		shares[len(shares)-1].Hold(c.others*mib, false)
		shares[0].Hold(c.own*mib, false)
		if got := shares[0].Limit(); got != c.want {
			t.Errorf("%+v: %d bytes", c, got)
		}
	}
}

func TestIndexesInRunsDivideTheFreeMemory(t *testing.T) {
	b := newIndexBudget(1024*mib, newIndexes())
	var inRuns []*IndexShare
	for i := range 20 {
		s := b.Join(nil)
		s.Hold(mib, i < 4)
		if i < 4 {
			inRuns = append(inRuns, s)
		}
	}

	total := int64(16 * mib)
	for _, s := range inRuns {
		total += s.Limit()
	}
	if total != b.room() {
		t.Errorf("if all load what they may, the indexes take %d of %d bytes", total, b.room())
	}
}

func TestOnlyOneTableKeepsLargeBuffers(t *testing.T) {
	b := newIndexBudget(256*mib, newIndexes())
	first, second := b.Join(nil), b.Join(nil)
	if !first.KeepBuffers(20*mib) || second.KeepBuffers(20*mib) || !first.KeepBuffers(30*mib) {
		t.Error("the first table should keep its buffers, and the second one not")
	}
	first.Free()
	if !second.KeepBuffers(20 * mib) {
		t.Error("the buffers of a closed table still count")
	}
}
