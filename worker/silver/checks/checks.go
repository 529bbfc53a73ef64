package checks

import (
	"context"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// A check that sees something suspicious in a merge notes a finding. The *notice* that an operator sees is made of the finding and the
// present configuration. If the table has reached its limit of columns, for example, the advice is to raise that limit and rebuild, and
// once it is raised, only to rebuild.
//
// A Watcher runs the checks of one table. They see a merge as a decide.Work, which has its events and the rows that it is about to write.

// check declares a kind of notice about a table: the tests that note its findings, and the advice that follows from them. It sets only
// the functions that it needs. A notice is cleared as soon as its check stops returning it.
type check struct {
	kind string

	// look tests a merge that has events, or every merge if looksWithoutEvents is set.
	look               func(*Watcher, *decide.Work)
	looksWithoutEvents bool
	// compare tests a merge that replaces rows by their key. It reads stored rows only if mayRead is set.
	compare func(_ *Watcher, _ context.Context, _ *decide.Work, mayRead bool) error
	// inspect tests the loaded table between merges.
	inspect func(*Watcher, context.Context) error

	// describe returns the notice of a finding, with the repair that remains under the current configuration. The text is empty if the
	// finding needs no attention.
	describe func(*Watcher, mergestate.Finding) (text, repair string)
	// reopens makes a finding with another text undo a dismissal.
	reopens bool
	// derive takes the place of describe if the notices follow from the table and its configuration, without a finding.
	derive func(*Watcher) []notice.Notice
}

// checks lists all checks, in the order in which they run.
var checks = []check{
	{kind: kindDoubled, look: (*Watcher).checkCopy, looksWithoutEvents: true, describe: (*Watcher).describeDoubled},
	{kind: kindOverwritten, look: (*Watcher).checkAppends, inspect: (*Watcher).recheckAppends, describe: describeOverwritten},
	{kind: kindEncoded, look: (*Watcher).checkEncoded, looksWithoutEvents: true, describe: (*Watcher).describeEncoded},
	{kind: kindColumnLimit, look: (*Watcher).checkColumnLimit, describe: (*Watcher).describeColumnLimit},
	{kind: kindUnset, describe: (*Watcher).describeUnset},
	{kind: kindUnreadable, look: (*Watcher).checkTimes, describe: (*Watcher).describeUnreadable},
	{kind: kindTextOrder, look: (*Watcher).checkTextOrder, describe: (*Watcher).describeTextOrder},
	{
		kind:     kindLostRows,
		look:     (*Watcher).countRefetched,
		compare:  (*Watcher).findMissedRows,
		describe: (*Watcher).describeLostRows,
		reopens:  true,
	},
	{kind: kindCollide, compare: (*Watcher).findCollisions, describe: (*Watcher).describeCollision},
	{kind: kindNulled, compare: (*Watcher).findNulled, describe: (*Watcher).describeNulled},
	{kind: kindTableRenamed, inspect: (*Watcher).findPast, describe: (*Watcher).describeTableRenamed},
	{kind: kindReadable, inspect: (*Watcher).inspectHidden, describe: (*Watcher).describeReadable},

	{kind: kindType, derive: (*Watcher).typeNotices},
	{kind: kindType, look: (*Watcher).checkUnions, derive: (*Watcher).unionNotices},
	{kind: known.KindHeld, derive: (*Watcher).heldNotices},
	{kind: kindLapse, derive: (*Watcher).lapseNotices},

	// Watcher.Changed notes these while it describes a merge for the table's history.
	{kind: kindUnmasked, describe: (*Watcher).describeUnmasked},
	{kind: kindRenamed, inspect: (*Watcher).settleAlterations, describe: (*Watcher).describeRenamed},
	{kind: kindRescued, describe: (*Watcher).describeRescued},

	// Other packages note these.
	{kind: gather.KindSchemasUnopened, describe: withSchemasEnabled},
	{kind: gather.KindTombstonesIgnored, describe: describeTombstones},
}

// checkedKinds has the kinds of the checks and of the audit.
var checkedKinds = func() []string {
	kinds := []string{audit.KindIncomplete}
	for _, c := range checks {
		kinds = append(kinds, c.kind)
	}
	return kinds
}()

// notices returns the open notices of a check.
func (c check) notices(wt *Watcher) (open []notice.Notice) {
	if c.derive != nil {
		return c.derive(wt)
	}

	for _, f := range wt.table.State.Findings {
		if f.Kind != c.kind {
			continue
		}
		if text, repair := c.describe(wt, f); text != "" {
			key := notice.Key{Kind: f.Kind, Table: wt.path, Subject: f.Subject}
			isSuggestion := f.Kind == kindTextOrder && (f.Text == quotedHint || f.Text == historyHint)
			open = append(open, notice.Notice{Key: key, Text: text, Repair: repair, Reopens: c.reopens, Information: isSuggestion})
		}
	}

	return open
}

func describeOverwritten(wt *Watcher, f mergestate.Finding) (text, repair string) {
	return f.Text, notice.Advise(wt.rebuild(), `If one row for each key is intended, add "key": {"from": "kafka-key"} to the mapping instead.`)
}

func describeTombstones(wt *Watcher, f mergestate.Finding) (text, repair string) {
	return f.Text, notice.Advise(wt.rebuild(),
		"If the key does not match the ID columns, first use its fields as ID columns, correct key.converter, or adapt the key with a "+
			"transform such as ReplaceField$Key.",
		"Dismiss this notice if the rows should stay.")
}

func withSchemasEnabled(wt *Watcher, f mergestate.Finding) (text, repair string) {
	return f.Text, notice.Advise(wt.setAndRebuild(gather.SchemasEnableKey, nil, []string{"true"}),
		"That stores the fields of the payload again. Dismiss this notice if the new columns are intended.")
}
