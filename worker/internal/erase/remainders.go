package erase

import (
	"fmt"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/internal/privacy/bans"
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

// addRemainder makes an erasure that has ended incomplete, because of a place that may have its values.
func (r *Receipt) addRemainder(place string) {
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
	}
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

	board, found := j.Cluster.Board(c.Name, c.Version), j.order.Found
	raise := func(key notice.Key, advice string) { board.Raise(r.incompleteNotice(key, advice)) }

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
		board.Clear(own.key())
	}

	for _, rest := range found.Remainders {
		board.Raise(notice.Notice{
			Key:      rest.key(),
			Standing: true,
			Repair:   rest.Command,
			Text: fmt.Sprintf("The erasure %s of the column %s is incomplete, because the column %s of %s may have the same values, after "+
				"a rename or a copy. If so, the suggested fix erases it permanently. Otherwise dismiss the notice.", r.ID, r.Column, rest.Column,
				rest.Table),
		})
	}
}
