package rebuild

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/checks/filecheck"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// This file tells the user what the rebuild of an appended table would lose, and refuses the losses that need --drop-rows. A request has
// too little time for a large table, so the table's task decides again, with the exact numbers (Restore.CheckAccount).

// forecastTimeout limits how long a request counts rows.
const forecastTimeout = 15 * time.Second

const leftOutWarning = "These rows would go: "

const acceptLossAdvice = "To accept the loss, repeat the rebuild with --drop-rows"

// checkLosses adds the warnings about rows and values that would be lost, or returns a *Refusal.
func (p *plan) checkLosses(ctx context.Context, restore Restore, source *storedrows.Source) error {
	final, err := source.FinalChanges(ctx)
	if len(final) > 0 {
		p.warnf("These changes cannot be reversed by another rebuild, since the table has the only copy of its rows: they will %s.",
			strings.Join(final, ", and "))
	}
	if err != nil {
		return err
	}

	// A rebuild without new properties takes the place of the table's origin, but leaves the restore point of its topic.
	receipt, endsUndo := apitypes.RebuildReceiptIn(rebuildlog.Of(p.table)), p.needsRestorePoint || rebuildlog.Of(p.table).Origin() != nil
	if p.usesOwnRows && endsUndo && receipt != nil && time.Now().Before(receipt.UndoUntil) {
		p.warnf("This starts from the result of the last rebuild, which --undo can then no longer take back.")
	}

	if source.HasNewKey() {
		p.warnf("The rebuild leaves out each row that repeats the key (%s) of an earlier one.", strings.Join(source.Config.SilverKeys, ", "))
	}

	if err := p.checkMissingFiles(ctx, restore, source); err != nil {
		return err
	}
	return p.checkForecast(ctx, source)
}

func (p *plan) warnf(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

// checkForecast is checkLosses for the filter, the retention and the types.
func (p *plan) checkForecast(ctx context.Context, source *storedrows.Source) error {
	ctx, cancel := context.WithTimeout(ctx, forecastTimeout)
	defer cancel()

	forecast, err := source.Forecast(ctx, !p.isDryRun)
	if unfit, ok := errors.AsType[*storedrows.RowError](err); ok {
		if column := source.UnknownFilterColumn(); column != "" {
			return refusef("silver.filter refers to %q, which is not a column of the table. Check the spelling, since %v", column, unfit)
		}
		return refusef("%v", unfit)
	}

	if err != nil && ctx.Err() == nil {
		return err
	}

	bound := ""
	if forecast.IsPartial {
		bound = "at least "
	}
	if err != nil {
		p.warnf("The table is too large to check all its rows now. The rebuild checks the others before it replaces the table.")
	}

	old, next := source.Retentions()
	if forecast.NewRetention > 0 && !p.dropsRows {
		return refusef("the rebuild would drop %s%d rows of which the table has the only copy. %s. %s", bound, forecast.NewRetention,
			retentionAdvice(old, next), acceptLossAdvice)
	}

	if forecast.FiltersAll {
		if err := p.checkEmptyResult(source); err != nil {
			return err
		}
	}

	p.leftOut = forecast.RebuildAccount
	if forecast.RebuildAccount != (apitypes.RebuildAccount{}) {
		p.warnf("%s%s%s.", leftOutWarning, bound, forecast.RebuildAccount)
	}
	if len(forecast.Unfit) > 0 {
		p.warnf("Some values do not fit their types, so they become NULL and are kept in _rescued_data: %s%s.", bound, forecast.DescribeUnfit())
	}
	if next.MayDeleteMore(old) {
		p.warnings = append(p.warnings, RetentionWarning(ctx, p.table, old, next))
	}
	return nil
}

// checkMissingFiles is checkLosses for the files that are gone.
func (p *plan) checkMissingFiles(ctx context.Context, restore Restore, source *storedrows.Source) error {
	missing, err := MissingFiles(ctx, p.table)
	if err != nil {
		return err
	}

	atRisk, err := source.RowsAtRisk(ctx, missing)
	if err != nil {
		return err
	}
	if atRisk == 0 {
		return nil
	}

	spare, err := restore.recordsWithoutRows(ctx)
	if err != nil {
		return err
	}

	fact := fmt.Sprintf("%d rows are in files that are missing or truncated (%d in all, such as %s)", atRisk, len(missing), missing[0].Path)
	mayAllReturn := spare >= atRisk || (spare > 0 && restore.Config.SplitsRecords())
	switch {
	case p.dropsRows && spare == 0:
		p.warnf("%s. The rebuild drops them.", fact)
	case p.dropsRows:
		p.warnf("%s. The rebuild drops those that bronze cannot restore.", fact)
	case mayAllReturn:
		p.warnf("%s. The old table stays unless bronze restores all of them.", fact)
	default:
		return refusef("%s, and a rebuild cannot restore all of them. %s. %s", fact, restore.missingFilesAdvice(), acceptLossAdvice)
	}

	return nil
}

// missingFilesAdvice says how to get the rows of missing files back. Without bronze, that is the fix of the notice about these files.
func (r Restore) missingFilesAdvice() string {
	const restore = "Restore the missing files from a backup"
	if !silver.WithoutBronze(r.Table) {
		return restore
	}
	return restore + ", or fetch the records that Kafka still has with `" + filecheck.Notice(r.Table.Table(), r.Config.Name).Repair + "`"
}

// MissingFiles returns the data files of a table that do not exist, or have another size than its log records.
func MissingFiles(ctx context.Context, s *delta.Snapshot) (files []*delta.Add, err error) {
	paths, err := lostFiles(ctx, s)
	for _, path := range paths {
		if f, ok := s.File(path); ok {
			files = append(files, f)
		}
	}
	return files, err
}

// recordsWithoutRows counts the records in bronze that have no readable row. Only they can stand in for the rows of a missing file.
func (r Restore) recordsWithoutRows(ctx context.Context) (n int64, err error) {
	inputs, err := r.readableInputs(ctx)
	if err != nil {
		return 0, err
	}

	inBronze, err := recordsInBronze(ctx, progress.Of(r.Table, ""), inputs)
	if err != nil {
		return 0, err
	}
	if len(inBronze) == 0 {
		return 0, nil
	}

	withRows, _, err := storedrows.Records(ctx, r.Table, func() {})
	if err != nil {
		return 0, err
	}
	return inBronze.countBeyond(withRows), nil
}

// CheckAccount returns a *Refusal unless a replacement with an account may take the place of the table.
func (r Restore) CheckAccount(a apitypes.RebuildAccount) error {
	numbers := fmt.Sprintf("the old table has %d rows, and the new one %d (%s)", a.Before, a.After, a)
	if !a.AddsUp() {
		return refusef("the numbers do not add up: %s. Check the table with `sluice table fsck`", numbers)
	}

	next := rebuildlog.RetentionOf(r.Config)
	if rebuildlog.Of(r.Table).Order().Accepted.Cover(a, next) {
		return nil
	}

	var advice []string
	if a.NewRetention > 0 {
		advice = append(advice, retentionAdvice(storedrows.PastRetention(r.Table, r.Config), next))
	}
	if a.MissingFiles > 0 {
		advice = append(advice, r.missingFilesAdvice())
	}
	return refusef("it would lose rows: %s. %s. %s", numbers, strings.Join(advice, ". "), acceptLossAdvice)
}
