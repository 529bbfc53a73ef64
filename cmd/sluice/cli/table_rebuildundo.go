package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
)

// undoRebuild has a node undo the last rebuild of a table, and waits for the result. Without a confirmation, it only checks.
//
// page is the node's description of the table before the undo, with its version, its row count and its properties.
func (a *app) undoRebuild(ctx context.Context, r *restClient, page *tablePage, request apitypes.RebuildRequest, isConfirmed bool) error {
	asks := !request.DryRun && !isConfirmed
	request.DryRun = request.DryRun || asks

	var answer apitypes.RebuildAnswer
	if _, err := r.do(ctx, "POST", page.route("/rebuild"), request, &answer); err != nil {
		return explainLostUndo(err, request)
	}
	a.warnOfRebuild(answer)

	subject := "rebuild"
	if answer.KeepsRebuild {
		subject = "change"
	}

	covered := coverageOf(page, answer)
	text, isDone := answer.Message, false
	switch {
	case isAlreadyUndone(page, answer):
		isDone = true
		if request.DryRun { // Its message does not say so.
			text = "The change was already undone, together with another table of the topic."
		}
	case asks && covered.hasSiblings():
		return usagef("the checks have passed; add --yes to confirm%s", covered.list((*coveredTable).describeUndo))
	case asks:
		return usagef("the checks have passed; this replaces the %s rows of %s; add --yes to confirm", countText(page.Rows), page.URL)
	case request.DryRun:
		text = fmt.Sprintf("the checks have passed: the last %s of %s can be undone. Nothing was changed.", subject, page.URL)
		text += covered.list((*coveredTable).describeUndo)
	case answer.Waits:
		// The undo cannot end until the user resumes or reconfigures the connector, so the command does not wait for it.
		text += describeWaitingUndo(answer, covered)
	default:
		if err := covered.await(ctx, rebuildWatch{r: r, connector: answer.Connector}, awaitUndo); err != nil {
			return err
		}

		after := covered.result()
		text += fmt.Sprintf("\nThe %s is undone: %s rows. It had %s.", subject, countText(after.Rows), countText(page.Rows))
		text += covered.list((*coveredTable).describeResult)
		page, isDone = after, true
	}

	if a.output == "json" {
		return a.json(covered.addTo(map[string]any{"table": page.URL, "connector": answer.Connector, "undone": isDone, "rows": page.Rows}))
	}
	_, err := fmt.Fprintln(a.Out, text)
	return err
}

// isAlreadyUndone reports whether the undo of a sibling has left nothing to do.
func isAlreadyUndone(page *tablePage, answer apitypes.RebuildAnswer) bool {
	return !answer.Undoes && len(answer.Topics) == 0 && page.Configuration[apitypes.UndoProperty] == ""
}

func describeWaitingUndo(answer apitypes.RebuildAnswer, covered coverage) string {
	status := notice.Command("sluice", "connector", "status", answer.Connector)
	return fmt.Sprintf(" `%s` shows what that waits for.%s", status, covered.list((*coveredTable).describeUndo))
}

// explainLostUndo rewords the error of a request to undo that a node may have received without answering.
func explainLostUndo(err error, request apitypes.RebuildRequest) error {
	silence, isSilent := errors.AsType[silenceError](err)
	if !isSilent || request.DryRun {
		return err
	}
	return fmt.Errorf("%s has not answered (%w), but the undo may have begun, and then continues by itself. Before you repeat the "+
		"command, check with --dry-run what it would undo, if necessary with the --url of another node", silence.base, silence.err)
}

// awaitUndo waits until the table has its old rows and the newer records, and returns its page.
func awaitUndo(ctx context.Context, w rebuildWatch) (*tablePage, error) {
	status := notice.Command("sluice", "connector", "status", w.connector)
	left := func(err error) (*tablePage, error) {
		return nil, fmt.Errorf("the undo is not complete yet; it continues, and `%s` shows what it waits for: %w", status, err)
	}

	var siblingCommits int64
	checked := time.Now()
	version, answered, advanced := w.before.Version, time.Now(), time.Now()
	for pause := 50 * time.Millisecond; delay.Sleep(ctx, pause); pause = min(pause+pause/4, time.Second) {
		page, err := askPage(ctx, w.r, w.before.Lake, w.before.Path)
		if err != nil && time.Since(answered) > maxSilence {
			return left(err)
		}
		if err != nil { // the node may be restarting, and others go on
			continue
		}

		answered = time.Now()
		hasEnded := page.Configuration[apitypes.UndoProperty] == ""
		switch failure := page.Configuration[apitypes.UndoFailureProperty]; {
		case hasEnded && failure != "":
			return page, errors.New(failure)
		case hasEnded:
			// The table loses this property when the undo ends. If it still has the receipt, which records the result of the rebuild, the
			// undo has not taken effect, and outcome looks for the reason in the notices.
			return page, w.outcome(ctx, apitypes.RebuildReceiptIn(page.Configuration) == nil)
		case time.Since(checked) > mostStart: // Other partitions may add rows while the undo waits for one that is stuck.
			checked = answered
			if err := w.checkUndoCanGoOn(ctx); err != nil {
				return left(err)
			}
		case page.Version != version:
			version, advanced = page.Version, answered
		case time.Since(advanced) > mostStart:
			// Even a task that had to restart would have committed by now. But a quiet table must wait for the records of its busy siblings.
			commits := w.countSiblingCommits(ctx)
			if commits == siblingCommits {
				return left(fmt.Errorf("the table has not changed for %s", mostStart))
			}
			siblingCommits, advanced = commits, answered
		}
	}

	return left(context.Cause(ctx))
}

// countSiblingCommits adds up the versions of the other tables whose undo has not ended, as far as the node can read them.
func (w rebuildWatch) countSiblingCommits(ctx context.Context) (commits int64) {
	for _, t := range w.covered {
		if t.Path == w.before.Path {
			continue
		}
		if page, err := askPage(ctx, w.r, w.before.Lake, t.Path); err == nil && page.Configuration[apitypes.UndoProperty] != "" {
			commits += page.Version
		}
	}
	return commits
}

// checkUndoCanGoOn returns an error if the connector has stalled or failed, and a task for the table or its topics reports a cause.
func (w rebuildWatch) checkUndoCanGoOn(ctx context.Context) error {
	status, tasks, _ := ask(ctx, w.r, w.connector) // The next check asks again.
	if status.Health != "stalled" && status.Health != "failed" {
		return nil
	}

	for _, owner := range tasks {
		if owner.Kind != "table" || !config.PathMatches(owner.Table, w.before.Path) {
			continue
		}
		for _, t := range tasks {
			if t.Trace != "" && (t.ID == owner.ID || slices.Contains(owner.Topics, t.Topic)) {
				return fmt.Errorf("task %d of %s has %s: %s", t.ID, w.connector, status.Health, t.Trace)
			}
		}
	}

	return nil
}
