package sink

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/rebuild"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/internal/taskkit/lifecycle"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
)

const (
	isFinal      = "These changes cannot be reversed by another rebuild, *. "
	mustOutlast  = ". " + outlastAdvice
	needsRecords = "refused: s: this rebuild needs the raw records, but "
	staysHashed  = "The rebuild does not undo earlier properties: * only hashes of zip."
)

func TestARequestWarnsOfWhatOnlyTheTableHas(t *testing.T) {
	t.Parallel()

	wantWarnings(t, map[string]sceneCase{
		"no change":             {noBronze, "old receipt", "", ""},
		"bronze has everything": {"", "undoable", aboveOne, ""},
		"the last undo":         {noBronze, "undoable", "", "This starts from the result of the last rebuild, *."},
		"a key":                 {noBronze, "", "silver.keys=n", isFinal + "The rebuild leaves out each row that repeats the key (n) *."},
		"a type":                {noBronze, "", "silver.columns.types=zip:long", isFinal + "Some values do not fit *: 4 of zip."},
		"a filter":              {noBronze, "", aboveOne, isFinal + "These rows would go: 1 left out by silver.filter."},
		"a harmless retention":  {noBronze, "", oneDay, "The retention of s changes from unlimited to *, so its rows may be deleted earlier."},
	})
}

func TestALossThatMayBeAMistakeNeedsConsent(t *testing.T) {
	t.Parallel()

	const misspelt, matchesNone = "silver.filter=after.typo==1 ", isFinal + "silver.filter matches none *. These rows would go: 4 *."
	wantWarnings(t, map[string]sceneCase{
		"a retention":      {noBronze, "", oneDayByAt, "refused: s: the rebuild would drop 4 rows ** do not set *. * --drop-rows"},
		"it is accepted":   {noBronze, "", oneDayByAt + "--drop-rows", "These rows would go: 4 dropped *. * which deletes 4 rows *."},
		"a strict filter":  {noBronze, "", "silver.filter=after.n>9", matchesNone},
		"a misspelt one":   {noBronze, "", misspelt, "refused: * has no column typo. Correct the filter. * --drop-rows"},
		"that is accepted": {noBronze, "", misspelt + "--drop-rows", matchesNone},
		"one that fails":   {noBronze, "", "silver.filter=after.n/0==1", "refused: s: the row * does not fit the properties**"},
	})
}

func TestTheRowsOfAMissingFileReturnFromBronzeOrNeedConsent(t *testing.T) {
	t.Parallel()

	const fact, bothLost = "2 rows are in files that are missing or truncated (1 in all, such as *)", "no file of u; no bronze of u"
	const refused, mayReturn = "refused: s: " + fact + ", *. Restore the missing files from a backup", fact + ". The old table stays *."
	wantWarnings(t, map[string]sceneCase{
		"bronze is whole":         {"", "no file of u", "", ""},
		"it has enough records":   {"", "no file of u; skipped", "", mayReturn},
		"it has too few":          {"", bothLost + "; unmerged", "", refused + ". To accept *"},
		"each may have many rows": {"format.append.split=lines", bothLost + "; unmerged", "", mayReturn},
		"too few, accepted":       {"", bothLost + "; unmerged", "--drop-rows", fact + ". The rebuild drops those that *."},
		"no bronze":               {noBronze, "no file of u", "", refused + ", or fetch the records that Kafka still has **"},
		"no bronze, accepted":     {noBronze, "no file of u", "--drop-rows", fact + ". The rebuild drops them."},
	})
}

func TestAMaskIsNotRemovedWithoutTheRecords(t *testing.T) {
	t.Parallel()

	const had, unmask, refused = noBronze + masksZip, "silver.columns.mask= ", needsRecords + "* only hashes of zip. Kafka cannot be asked **"
	wantWarnings(t, map[string]sceneCase{
		"with bronze":         {masksZip, "", unmask, ""},
		"by the request":      {had, "", unmask, refused},
		"before it":           {had, "put " + unmask, "", refused},
		"it has settings":     {had, "put " + unmask, "silver.sort.by=n", staysHashed},
		"rows are stale":      {had, "put " + unmask + "silver.columns.computed={'m':1}", "", staysHashed},
		"the table conflicts": {had, "put " + unmask + "silver.partition.by=n", "", "** " + staysHashed},
		"it never matched":    {had, "zip missed", unmask, ""},
		"it matched once":     {had, "zip missed; zip found", unmask, refused},
		"a filter needs it":   {had, "zip missed; put silver.filter=after.zip=='x'", "silver.sort.by=n", needsRecords + "** needs. Kafka **"},
	})
}

func TestAFilterIsNotWidenedWithoutTheRecords(t *testing.T) {
	t.Parallel()

	const had, widen, fetch = noBronze + aboveOne, "silver.filter= ", needsRecords + "*. To fetch the dropped events * run `"
	const patches = "sluice connector put c --patch 'topic.override.t.silver.filter= ' 'topic.override.u.silver.filter= ' && **"
	wantWarnings(t, map[string]sceneCase{
		"by the request":   {had, "refetched", widen + "silver.sort.by=n", fetch + patches},
		"before it":        {had, "put " + widen, "", fetch + "sluice connector stop c **"},
		"they are back":    {had, "put " + widen + "; refetched", "", ""},
		"not all are back": {had, "put " + widen + "; refetched; rows lost", "", fetch + "**"},
		"a second filter":  {had, "put silver.filter=after.n<9", widen, fetch + patches},
		"no row shows it":  {noBronze, "put " + aboveOne + "; filtered", widen, fetch + patches},
		"it never applied": {noBronze, "put " + aboveOne + "; old receipt", widen, ""},
	})
}

func TestARequestSaysWhyNewRecordsWait(t *testing.T) {
	t.Parallel()

	const because, feed = "New records wait in Kafka until the rebuild ends, because ", "If the columns change, *" + mustOutlast
	wantWarnings(t, map[string]sceneCase{
		"they do not":       {noBronze, "", "silver.partition.by=n", ""},
		"an upgrade":        {noBronze, "upgrading; blocked", "--dry-run", because + "a rolling upgrade *" + mustOutlast},
		"a mixed table":     {"topic.override.t." + noBronze, "", "", because + "some topics of the table have bronze" + mustOutlast},
		"a mask":            {noBronze + salted, "", "silver.columns.mask=zip", because + "the rebuild hides more **"},
		"an earlier change": {noBronze, "put silver.partition.by=n", "", because + "* conflicts with silver.partition.by" + mustOutlast},
		"bronze ends":       {"", "", noBronze, because + "it also turns bronze off" + mustOutlast},
		"a blocked table":   {noBronze, "blocked", "", because + "the table conflicts with its records *" + mustOutlast},
		"a new feed":        {noBronze, "", "silver.change.data.feed=true", feed},
		"a former feed":     {noBronze + "silver.change.data.feed=true", "", "silver.change.data.feed=false", feed},
	})
}

func TestOnlyAnAppendedTableIsRebuiltFromItsOwnRows(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]sceneCase{
		"bronze is whole":      {"", "", "", "false * from the records in bronze, and from its own rows where bronze has none. Readers **"},
		"it is not":            {"", "no bronze of u", "", "true **"},
		"imported rows":        {"", "imported", "", "true **"},
		"no bronze":            {noBronze, "", "silver.sort.by=n", "true * from its own rows where the lake has no raw records. Readers **"},
		"bronze came later":    {noBronze, "put bronze.enabled=; unmerged", "", "true **"},
		"another format":       {"", "", "cdc.format=debezium", "false ** <nil>"},
		"that would lose rows": {noBronze, "put bronze.enabled=", "cdc.format=debezium", "false * would lose rows, *. " + keepAppending},
	} {
		answer, err := newFilledScene(t, c.had).play(c.history).request(c.arguments)
		wantText(t, fmt.Sprint(answer.OwnRows, " ", answer.Message, " ", err), c.want, name)
	}
}

func TestTheTaskRefusesWhatItCannotCopyOrAccountFor(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, noBronze+masksZip).play("no file of u; rebuild --drop-rows " + oneDayByAt)
	restore := func(settings string) Restore {
		return RestoreFrom(s.newest(), s.with(settings).Sink, s.sink.Topics, s.Connectors)
	}
	expect.NoError(t, restore("silver.columns.mask=").Check(t.Context()))
	expect.Error(t, restore("silver.filter=after.zip=='x'").Check(t.Context()), "filter needs")

	const shorter = "topic.override.t.silver.retention.ms=80000000 topic.override.u.silver.retention.ms=80000000"
	for name, c := range map[string]struct {
		settings string
		account  rebuild.Account
		want     string
	}{
		"the accepted losses": {"", rebuild.Account{Before: 4, MissingFiles: 2, NewRetention: 2}, "<nil>"},
		"an overlooked row":   {"", rebuild.Account{Before: 4, After: 3, Copied: 3}, "the numbers do not add up: **"},
		"another file":        {"", rebuild.Account{Before: 3, MissingFiles: 3}, "it would lose rows: *. Restore the missing files **"},
		"another retention":   {shorter, rebuild.Account{Before: 1, NewRetention: 1}, "*. The retention * from unlimited *. *. To accept *"},
	} {
		wantText(t, fmt.Sprint(restore(c.settings).CheckAccount(c.account)), c.want, name)
	}

	before := expect.Must(restore("").OwnRowsDigest(t.Context()))
	s.play("refetched")
	expect.Equal(t, expect.Must(restore("").OwnRowsDigest(t.Context())) != before, true, "a refetch outdates the copy")
}

// describeOrder returns what the table's task learns about the last request.
func (s *rebuildScene) describeOrder() string {
	stored := rebuildlog.Of(s.newest())
	order := stored.Order()
	text := fmt.Sprintf("filter %q, types %q, deferred %s", order.Filter, order.Types, patchWords(stored.Deferred().Revert()))
	if order.Origin != nil {
		text += fmt.Sprint(", undo ", patchWords(order.Origin.Revert))
	}

	expect.Equal(s.t, order.StoredMs > 0, order.Origin != nil)
	expect.Equal(s.t, order.Accepted, rebuildlog.Losses{})
	expect.Equal(s.t, stored.Undo(), nil)
	return regexp.MustCompile(` ?topic\.override\.u\.[^ \]]+|topic\.override\.t\.silver\.`).ReplaceAllString(text, "")
}

func TestAnOrderHasTheChangesOfAllUnfinishedRequests(t *testing.T) {
	t.Parallel()

	const first = "rebuild silver.filter=true silver.columns.types=n:long;"
	const both, none, names = `filter "true", types "n:long", deferred `, `filter "", types "", deferred `, "[columns.types= filter=]"
	for name, c := range map[string]sceneCase{
		"with bronze":        {had: "", history: first, want: both + "[], undo " + names},
		"without":            {had: noBronze, history: first, want: both + names + ", undo " + names},
		"a dry run":          {had: noBronze, history: "rebuild --dry-run silver.filter=true", want: none + "[]"},
		"an upgrade":         {had: noBronze, history: "upgrading;" + first, want: none + "[]"},
		"a mask":             {had: noBronze + salted, history: "rebuild silver.columns.mask=zip", want: none + "[], undo [columns.mask=]"},
		"bronze begins":      {had: noBronze, history: "rebuild bronze.enabled=true silver.sort.by=n", want: none + "[]"},
		"another format":     {history: "rebuild cdc.format=debezium", want: none + "[]"},
		"a second request":   {history: first + "begun; rebuild " + oneDay, want: both + "[], undo [columns.types= filter= retention.ms=]"},
		"after a failure":    {history: first + "begun; given up; rebuild", want: none + "[], undo " + names},
		"after the end":      {history: first + "replaced; rebuild", want: none + "[], undo []"},
		"instead of an undo": {history: "rebuild; finished; rebuild --undo; rebuild", want: none + "[], undo []"},
		"cancelled":          {had: noBronze, history: first + "rebuild --cancel", want: "* deferred []*"},
	} {
		wantText(t, newFilledScene(t, c.had).play(c.history).describeOrder(), c.want, name)
	}

	s := newFilledScene(t, noBronze).play(first + "no leader")
	_, err := s.request("silver.sort.by=n")
	expect.Error(t, err, "no leader")
	expect.Equal(t, s.describeOrder(), both+names+", undo "+names)
}

func TestEachTopicFindsTheDeferredChangesOfItsTable(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, routed+noBronze).play("rebuild topic.override.t.silver.partition.by=n")
	for _, topic := range []string{"t", "u"} {
		expect.Prints(t, slices.Collect(maps.Keys(expect.Must(s.plan().deferring().Find(t.Context(), s.lake, topic)))), "[s/a]", topic)
	}
}

func TestRequestedTypesMayKeepThoseOfOtherColumns(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, "silver.columns.types=n:long,zip:string,at:timestamp")
	for value, want := range map[string]string{"...,ZIP:long": "n:long,at:timestamp,ZIP:long", "n:int": "n:int", "...,at:timestamp": ""} {
		answer := expect.Must(s.request("--dry-run silver.columns.types=" + value))
		expect.Equal(t, answer.Config["topic.override.u.silver.columns.types"], want, value)
	}
}

func TestACancellationSaysWhatItHasEnded(t *testing.T) {
	t.Parallel()

	const cancelled = "The rebuild of s is cancelled, and the table keeps its rows."
	for history, want := range map[string]string{
		"":                           "No rebuild of s is under way.",
		"abandoned":                  "The notice about the abandoned rebuild of s is cleared, *.",
		"stopped; rebuild":           cancelled,
		"rebuild; begun":             cancelled,
		"rebuild; replaced":          "The rebuild of s has already replaced the table.",
		"rebuild; replaced; rebuild": cancelled,
		"rebuild; finished; rebuild --undo; begun": cancelled,
	} {
		s := newFilledScene(t, "").play(history)
		wantText(t, expect.Must(s.request("--cancel")).Message, want, history)
		expect.Equal(t, len(s.board.All()), 0, history)
	}
}

func TestARequestThatCannotEndLeavesANoticeWithItsFix(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, "").play("stopped; rebuild " + aboveOne)
	wantText(t, describeNotices(&s.board), rebuild.KindRunning+" s standing: * when the connector runs. *. | sluice connector resume c", "")

	_, err := s.play("no leader").request("--cancel")
	expect.Error(t, err, "its settings were not reverted: no leader")
	wantText(t, describeNotices(&s.board), rebuild.KindAbandoned+" s** not be reverted** | * mem://lake/s --connector c --cancel", "")
}

// describeNotices returns a sorted line for each notice, with its fix after a bar.
func describeNotices(board *notice.List) string {
	var lines []string
	for _, n := range board.All() {
		words := strings.Fields(n.Kind + " " + n.Table + " " + n.Subject)
		for i, isSet := range []bool{n.Standing, n.Reopens, n.Information} {
			if isSet {
				words = append(words, []string{"standing", "reopens", "information"}[i])
			}
		}
		lines = append(lines, strings.Join(words, " ")+": "+n.Text+" | "+n.Repair)
	}

	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func TestARebuildThatEndsDuringItsRequestIsRepeatedOnlyIfThatCostsNoUndo(t *testing.T) {
	t.Parallel()

	for history, want := range map[string]bool{"": false, "upgrading": true} {
		s := newFilledScene(t, "").play(history)
		s.whileStoring = "finished"
		s.play("rebuild " + aboveOne)
		expect.Equal(t, expect.Must(lifecycle.Read(t.Context(), s.lake, "s")).Rebuilds(), want, history)
	}
}

func TestAForecastThatRunsOutOfTimeIsLeftToTheTask(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, noBronze)
	own := expect.Must(RestoreFrom(s.newest(), s.with(aboveOne).Sink, s.sink.Topics, nil).OwnRows(t.Context()))
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	p := s.plan()
	expect.NoError(t, p.checkForecast(ended, own))
	expect.Contains(t, fmt.Sprint(p.warnings), "too large to check all its rows now")

	for f := range s.newest().Files() {
		expect.NoError(t, s.lake.Put(t.Context(), "s/"+f.Path, make([]byte, f.Size)))
	}
	expect.Error(t, p.checkForecast(t.Context(), own), "of mem://lake/s")
}

func TestOneOfManyTablesHasTheSettingsOfTheTopicsThatFedIt(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, routed+noBronze+"topic.override.w."+aboveOne)
	for topics, want := range map[string]string{"w u": "", "w": "after.n>1"} {
		expect.Equal(t, configOfRows(s.sink.Sink, s.newest(), strings.Fields(topics)).SilverFilter, want, topics)
	}
}

func TestASecondOrderKeepsTheRetentionThatTheRowsHaveHad(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, "").play("rebuild " + oneDay + "; rebuild silver.retention.ms=172800000")
	had, isRecorded := rebuildlog.Of(s.newest()).Retention()
	expect.Equal(t, []any{had, isRecorded}, []any{rebuildlog.Retention{}, true})
}

func TestADeferredChangeStoresNoSecret(t *testing.T) {
	t.Parallel()

	p := newRebuildScene(t, salted).plan()
	p.patch = rebuild.Patch{config.SaltKey: new("other"), "silver.partition.by": new("n")}
	expect.Prints(t, patchWords(p.deferredChanges(nil).Revert()), "[silver.partition.by=]")
}

func TestATableOfChangesIsRebuiltOnlyFromBronze(t *testing.T) {
	t.Parallel()

	s := newRebuildScene(t, "")
	changes := expect.Must(delta.Create(t.Context(), s.lake, "changes", delta.CreateOptions{Schema: s.newest().Schema()}))
	expect.Contains(t, expect.Must(announceRebuild(t.Context(), s.node, s.sink.agreed, changes.Cached())), "from all records in bronze")
}
