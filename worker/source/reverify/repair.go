package reverify

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
)

// KindDiffers is the kind of the notices about tables that differ from the database.
const KindDiffers = "source-table-differs"

// judge records a verdict, and repairs the table: by difference, or else by a copy.
func (s *Schedule) judge(ctx context.Context, t target, v capture.Verdict) error {
	name := t.table.Name
	if v.Equal() {
		s.update(func() { t.history.change(name, (*record).setEqual) })
		return nil
	}
	if IsPending(s.Source.Status(), name) { // that may explain the difference, so the table is compared again afterwards
		return nil
	}

	var last record
	s.update(func() { last = t.history.Tables[name] })
	confirming := last.Outcome == capture.OutcomeRepairing
	remains := last.Remains
	if confirming && !last.Patched {
		remains = fingerprint(v)
	}
	if !confirming && !v.OnlyUnfit && remains != fingerprint(v) && t.table.State != "stale" {
		if patched, err := s.patch(ctx, t, v); patched || err != nil {
			return err
		}
	}

	_, err := s.copyOrReport(ctx, t, v, remains)
	return err
}

// patch repairs a table by difference, and reports whether that was possible. If so, the table is compared again at once.
func (s *Schedule) patch(ctx context.Context, t target, v capture.Verdict) (bool, error) {
	result, err := s.repairRows(ctx, t)
	if err != nil || result.Obstacle != "" {
		return false, err
	}

	s.update(func() {
		t.history.change(t.table.Name, func(r *record) {
			r.setOutcome(capture.OutcomeRepairing, Describe(v))
			r.SinceMs = r.VerifiedMs
			r.Patched = true
		})
	})
	return true, nil
}

// copyOrReport orders a copy of a table that differs, or records why there is none. remains is as for whyNoCopy.
func (s *Schedule) copyOrReport(ctx context.Context, t target, v capture.Verdict, remains string) (ordered bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	name := t.table.Name
	reason := s.whyNoCopy(t, v, remains)
	outcome := capture.OutcomeDiffers

	if reason == "" {
		// The order is stored first. After a crash in between, the table is compared again once the copy is complete.
		if err := s.Source.Repair(ctx, name); err != nil {
			return false, err
		}
		s.Log.Warn("silver differs from the database, so the table is copied again", "table", name, "difference", Describe(v))
		outcome = capture.OutcomeRepairing
	}

	s.update(func() {
		t.history.change(name, func(r *record) {
			r.setOutcome(outcome, Describe(v))
			r.SinceMs = time.Now().UnixMilli()
			r.Remains = remains
			r.Unrepaired = reason
		})
	})
	return reason == "", nil
}

// whyNoCopy returns why a table that differs is not copied, or "" if it is. remains is the difference that the last copy has left.
func (s *Schedule) whyNoCopy(t target, v capture.Verdict, remains string) string {
	sink := t.sink.ForTable(v.Path, t.sink.BronzeTable(t.table.Topic))
	keepsRows := sink.SilverDeleteMode == "ignore" || sink.SilverTruncateMode != "apply"
	switch {
	case v.OnlyUnfit:
		return "Copying the table again would produce the same values"
	case v.SharedKeys:
		return "Several rows have the same key in silver, and copying the table again would not change that"
	case remains == fingerprint(v):
		return "The table was copied again, but it still differs"
	case s.Options.SnapshotMode == capture.NoData:
		return "The table is not copied again because snapshot.mode is no_data"
	case s.Options.Skipped != "":
		return "The table is not copied again because skipped.operations skips changes, and a copy would apply them"
	case keepsRows && (v.Extra > 0 || v.Partial):
		return "The table is not copied again because silver.delete.mode or silver.truncate.mode keeps rows that a copy could delete"
	case v.MayBeErased:
		return "The table is not copied again because a copy would bring back erased rows that are still in the database"
	}

	return ""
}

// fingerprint tells a difference from later ones. It leaves out the rows with unfit values, since no copy repairs those.
func fingerprint(v capture.Verdict) string {
	if v.Partial { // the counts are those of a random sample
		return "many"
	}
	return fmt.Sprintf("%d/%d/%d/%d", v.Missing, v.Extra, v.Different-v.Unfit, len(v.MissingColumns))
}

// Describe returns what differs, without values of rows.
func Describe(v capture.Verdict) string {
	var parts []string
	least := ""
	if v.Partial {
		least = "at least "
	}

	count := func(n int64, kind string) {
		if n == 1 {
			parts = append(parts, fmt.Sprintf("%s1 %s row", least, kind))
		} else if n > 1 {
			parts = append(parts, fmt.Sprintf("%s%d %s rows", least, n, kind))
		}
	}

	count(v.Missing, "missing")
	count(v.Extra, "extra")
	count(v.Different, "different")
	if len(v.MissingColumns) > 0 {
		parts = append(parts, "missing columns ("+strings.Join(v.MissingColumns, ", ")+")")
	}
	if v.Unfit > 0 {
		parts = append(parts, "values that silver cannot store exactly ("+strings.Join(v.UnfitColumns, ", ")+")")
	}
	return cmp.Or(strings.Join(parts, ", "), "an unknown number of rows")
}

func noticeKey(t capture.TableStatus, sink *config.Sink) notice.Key {
	return notice.Key{Kind: KindDiffers, Table: t.Topic, Subject: sink.Name}
}

// report keeps a notice open for each table that differs and is not being repaired.
func (s *Schedule) report(targets []target) {
	var open []notice.Notice
	for _, t := range targets {
		var r record
		s.update(func() { r = t.history.Tables[t.table.Name] })
		if r.Unrepaired == "" || s.Config.Interval == 0 {
			continue
		}

		open = append(open, notice.Notice{
			Key: noticeKey(t.table, t.sink),
			Text: fmt.Sprintf("the silver table of %s in connector %s differs from the database: %s. %s.", t.table.Name, t.sink.Name, r.Detail,
				r.Unrepaired),
			Repair: notice.Advise(notice.Command("sluice", "source", "verify", s.Options.Name, t.table.Name),
				"This command lists the rows and the fix, and clears this notice once the tables are equal.",
				"If the difference is intended, dismiss the notice."),
		}.Shortened())
	}

	notice.Sync(s.Notices, notice.OfKinds(KindDiffers), open...)
}
