package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/silver/table"
)

const (
	// mostStart is how long a task may take to start again.
	mostStart = 3 * time.Minute
	// mostBlocked is how long a blocker must last. It may be from before the restart, but then the task has had enough time.
	mostBlocked = 15 * time.Second
	// noticeDelay is how long the notices of a task may take to reach the node.
	noticeDelay = 5 * time.Second
)

// errNotReplaced is the result of a rebuild or an undo that has ended without a notice about the reason.
var errNotReplaced = errors.New("the table was not replaced")

// rebuildWatch follows a rebuild through a node.
type rebuildWatch struct {
	r         *restClient
	before    *tablePage
	connector string
	// covered has all tables of the request.
	covered []*coveredTable
}

// awaitRebuild waits until the tasks have replaced the old table by the new one, and returns its page. It shows how many rows the new
// table has so far, compared with the old one.
func (a *app) awaitRebuild(ctx context.Context, w rebuildWatch) (*tablePage, error) {
	bar := a.progress("rebuilding", countText)
	defer bar.done()

	left := func(err error) (*tablePage, error) {
		return nil, fmt.Errorf("the table is not rebuilt yet; %s continues, and readers see the old table until then: %w", w.connector, err)
	}
	began := time.Now()
	answered, unblocked := began, began

	made, ended := int64(-1), 0
	for pause := 50 * time.Millisecond; ; pause = min(pause+pause/4, time.Second) {
		if !delay.Sleep(ctx, pause) {
			return left(context.Cause(ctx))
		}

		page, err := askPage(ctx, w.r, w.before.Lake, w.before.Path)
		if no, ok := errors.AsType[*restError](err); ok && no.Status < http.StatusInternalServerError {
			return left(err)
		}
		if err != nil && time.Since(answered) > maxSilence {
			return left(err)
		}
		if err != nil { // the node may be restarting, and others go on
			continue
		}

		answered = time.Now()
		if page.Made == nil {
			// A page is not read at one instant: it can miss both the request and the order that replaces it, or the last commit.
			ended++
			if w.replaced(page) || ended > 2 {
				return page, w.outcome(ctx, w.replaced(page))
			}
			continue
		}

		ended = 0
		bar.set(*page.Made, max(w.before.Rows, *page.Made))
		blocker := page.Blocker
		if blocker == "" || *page.Made != made {
			unblocked = time.Now()
		}

		made = *page.Made
		if time.Since(unblocked) > mostBlocked {
			return nil, fmt.Errorf("the table was not rebuilt, and readers see the old one; %s", blocker)
		}
		if page.Pending && time.Since(began) > mostStart {
			return nil, fmt.Errorf("no task of %s has started to rebuild the table within %s. It may still be checking a large table; the "+
				"request remains, and `sluice connector status %[1]s` shows it", w.connector, mostStart)
		}
	}
}

// replaced reports whether a rebuild has replaced the table since it was requested. If the page's history does not reach back that far, the
// table is being merged again, so that is assumed.
func (w rebuildWatch) replaced(page *tablePage) bool {
	// A node reads the history after the rest of the page, so it may have commits that the page's row count does not reflect.
	since := filter(page.History, func(c delta.CommitLine) bool { return w.before.Version < c.Version && c.Version <= page.Version })
	if slices.ContainsFunc(since, func(c delta.CommitLine) bool { return c.Operation == "REBUILD" }) {
		return true
	}

	// A table without bronze gets commits during its rebuild too, so only a new receipt shows that it was replaced.
	if page.Configuration[table.PropBronze] == "false" {
		return page.Configuration[apitypes.RebuildReceiptProperty] != w.before.Configuration[apitypes.RebuildReceiptProperty]
	}
	return int64(len(since)) < page.Version-w.before.Version
}

// outcome returns why a rebuild has ended without replacing the table. It waits briefly for the notices, so that a script which checks the
// health next does not find those of a rebuild that is over.
func (w rebuildWatch) outcome(ctx context.Context, replaced bool) error {
	for deadline := time.Now().Add(noticeDelay); ctx.Err() == nil && time.Now().Before(deadline); {
		var notices []apitypes.Notice
		if askOwn(ctx, w.r, w.connector, "/notices", &notices) != nil {
			break
		}
		open := map[string]string{}
		for _, n := range filter(notices, func(n apitypes.Notice) bool { return n.Table == w.before.Path }) {
			open[n.Kind] = n.Text + "\n" + n.Repair
		}

		if text := open[apitypes.KindRebuildAbandoned]; text != "" && !replaced {
			return errors.New(text)
		}
		if replaced && open[apitypes.KindRebuildRunning] == "" && open[apitypes.KindRebuildNeeded] == "" {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}

	if replaced {
		return nil
	}
	return fmt.Errorf("%w: the rebuild was cancelled, or it produced no rows with these settings; sluice connector "+
		"status %s shows whether the records became dead letters", errNotReplaced, w.connector)
}
