package erase

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/privacy/bans"
)

// Nobody may be reading the receipt when an erasure ends, so one that is incomplete also raises notices. Those about a column end when
// it is erased. Those about rows must be dismissed, since a later erasure from the same table is usually about other rows.

const kindIncomplete = "erasure-incomplete"

// remainder is a column of a silver table that may have the values of an erased one.
type remainder struct {
	Table  string `json:"table"`
	Column string `json:"column"`
	// Command erases it.
	Command string `json:"command"`
}

func (r remainder) key() notice.Key { return bans.RemainderKey(r.Table, r.Column) }

func (cs *columnSearch) noteRemainder(t *delta.Table, column string) {
	cs.found.Remainders = append(cs.found.Remainders, remainder{Table: t.Path(), Column: column, Command: columnCommand(t, column)})
}

// addRemainders makes an erasure that has ended incomplete if it has missed anything.
func (r *Receipt) addRemainders(f *found) {
	for _, place := range f.Missed {
		r.addRemainder(place)
	}
	if len(f.Missed) == len(f.Remainders) {
		r.Awaits = f.Remainders
	}
}

// completeEarlier marks the erasures as done whose remainders have all been erased since, now that the job is done.
func (j *job) completeEarlier(ctx context.Context) error {
	if j.receipt.State != Done || j.receipt.Column == "" {
		return nil
	}
	all, err := Receipts(ctx, j.lake)
	if err != nil {
		return err
	}

	// The newest come first, since an erasure that is completed here may complete an earlier one.
	slices.SortFunc(all, func(a, b *Receipt) int { return b.Requested.Compare(a.Requested) })
	erased := map[notice.Key]bool{}
	remains := func(rest remainder) bool { return !erased[rest.key()] }

	for _, r := range all {
		if len(r.Awaits) > 0 && !slices.ContainsFunc(r.Awaits, remains) {
			r.complete()
			if err := put(ctx, j.lake, receiptFolder, r.ID, r); err != nil {
				return err
			}
		}

		if r.State == Done || r.ID == j.id {
			erased[bans.RemainderKey(r.Table, r.Column)] = true
		}
	}

	return nil
}

func (r *Receipt) complete() {
	r.State = Done
	r.Problem = ""
	r.NotReached = r.NotReached[min(len(r.Awaits), len(r.NotReached)):]
	r.Awaits = nil
}

// addRemainder makes an erasure that has ended incomplete, because of a place that may have its values.
func (r *Receipt) addRemainder(place string) {
	r.Awaits = nil
	if r.State == Incomplete {
		r.Problem += "; and in " + place
		return
	}

	r.State = Incomplete
	r.Problem = "the " + r.subject() + " may remain in " + place
}

func (r *Receipt) incompleteNotice(key notice.Key, advice string) notice.Notice {
	return notice.Notice{
		Key:      key,
		Standing: true,
		Repair:   notice.Command("sluice", "table", "erasures", r.ID),
		Text:     fmt.Sprintf("The erasure %s is incomplete: %s. %s", r.ID, r.Problem, advice),
	}.Shortened()
}

// reportRemainders clears the notice about a column that has just been erased, and raises those about what the erasure has left.
func (j *job) reportRemainders() {
	r := &j.receipt
	if r.State != Done && r.State != Incomplete {
		return
	}
	c, err := j.Cluster.Connector(r.Connector)
	if err != nil {
		return // the receipt is all that is left
	}

	reporter, found := j.Cluster.Reporter(c.Name, c.Version), j.order.Found
	raise := func(key notice.Key, advice string) { reporter.Raise(r.incompleteNotice(key, advice)) }

	if r.Column == "" {
		if r.State == Incomplete {
			raise(notice.Key{Kind: kindIncomplete, Subject: r.ID}, "Then dismiss the notice.")
		}
		return
	}

	own := remainder{Table: r.Table, Column: r.Column}
	if len(found.Missed) > len(found.Remainders) {
		raise(own.key(), "Then repeat the erasure, or dismiss the notice.")
	} else {
		reporter.Clear(own.key())
	}

	for _, rest := range found.Remainders {
		reporter.Raise(notice.Notice{
			Key:      rest.key(),
			Standing: true,
			Repair:   notice.Advise(rest.Command, "If the column has other values, dismiss the notice instead."),
			Text: fmt.Sprintf("The erasure %s of the column %s is incomplete, because the column %s of %s may have the same values, after "+
				"a rename or a copy. If so, the suggested fix erases it permanently.", r.ID, r.Column, rest.Column,
				rest.Table),
		})
	}
}
