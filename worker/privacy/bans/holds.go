package bans

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
)

// A column that only may have erased values is held: its values are neither stored nor destroyed until an operator has decided.
//
// Usually the partition waits, so that the records stay in Kafka. The topics of Sluice's own sources cannot wait, since that would stop
// their other tables too. Their records are stored without the column instead, under a ban that is not confirmed, and the source copies
// the table again after an approval. Version 0.6 has stored such bans for all topics.

// doubt is about some columns that may have erased values. The ban would keep them out.
type doubt struct {
	ban     *ColumnBan
	columns []string
}

func bansOf(doubts []doubt) (bans []*ColumnBan) {
	for _, d := range doubts {
		bans = append(bans, d.ban)
	}
	return bans
}

// verdict returns the decision about a column that may have erased values. Without guesses, no column waits for one, and neither does a
// column that is never stored. A column that was waiting when a review began goes on waiting, since bronze would store its values.
func (o *Options) verdict(column string) approval.Verdict {
	wasHeld := o.Decisions.Mode == approval.Review && slices.Contains(HeldIn(notice.Or(o.Notices), o.Topic), column)
	// Guess is the mode while columns.new is unset. It holds the columns that may be hidden ones under another name.
	mayWait := o.Decisions.Mode == approval.Guess || wasHeld

	verdict := o.Decisions.For(o.Topic, column)
	if verdict == approval.Undecided && (!mayWait || spelling.Covers(o.Excluded.Names, column)) {
		return approval.Approved
	}
	return verdict
}

// withoutApproved returns the columns that an operator has not approved.
func (w *columnWatch) withoutApproved(columns []string) []string {
	return slices.DeleteFunc(slices.Clone(columns), func(column string) bool {
		return w.o.verdict(column) == approval.Approved
	})
}

// Undecided is the error for a record that must wait for an operator. It has a notice for each column.
type Undecided struct{ Notices []notice.Notice }

func (e *Undecided) Error() string {
	key := e.Notices[0].Key
	return fmt.Sprintf("the column %s of %s may have erased values; the notice %s says how to decide", key.Subject, key.Table, key.Kind)
}

// checkDecided returns an *Undecided unless an operator has decided about all columns of some doubts.
func (w *columnWatch) checkDecided(doubts []doubt) error {
	var notices []notice.Notice
	for _, d := range doubts {
		for _, column := range d.columns {
			if w.o.verdict(column) == approval.Undecided {
				notices = append(notices, waitingNotice(w.o, d.ban, column))
			}
		}
	}

	if len(notices) > 0 {
		return &Undecided{notices}
	}
	return nil
}

// loadDecidedBans applies the connector's decisions to the stored bans of its topic, and returns the result. That may be nil.
func (t *Topic) loadDecidedBans(ctx context.Context) (*Bans, error) {
	stored, err := t.cache.load(ctx, t.opts.Bucket, t.opts.Topic)
	if err != nil {
		return nil, err
	}
	if stored == nil {
		return nil, nil
	}

	bans := *stored
	bans.columns = nil
	bans.lifted = slices.Clone(stored.lifted)

	for _, ban := range stored.columns {
		decided := t.decide(ban)
		if decided != ban {
			if err := decided.saveAs(ctx, t.opts.Bucket, ban.object); err != nil {
				return nil, err
			}
		}
		bans.addColumn(decided)
	}

	if err := t.reportLifted(ctx, &bans); err != nil {
		return nil, err
	}
	return &bans, nil
}

// decide returns a changed copy of a stored ban if an operator has decided about it, and otherwise the ban itself. An approval ends only a
// ban that rests on a guess, since its pattern may also match the column that was erased.
func (t *Topic) decide(ban *ColumnBan) *ColumnBan {
	verdict := t.opts.Decisions.For(t.opts.Topic, ban.Names[0])
	// A confirmed ban goes on keeping its column out of new records. A lifted one has ended, so the column is stored again.
	decided := *ban

	switch {
	case ban.IsHeld() && verdict == approval.Erased:
		decided.Confirmed = true
	case ban.IsHeld() && verdict == approval.Approved:
		decided.LiftedMs = t.opts.Now().UnixMilli()
	case (ban.Finished || ban.Confirmed) && t.opts.Decisions.Lifts(ban.id()): // a running erasure relies on its ban
		decided.LiftedMs = t.opts.Now().UnixMilli()
	default:
		return ban
	}

	return &decided
}
