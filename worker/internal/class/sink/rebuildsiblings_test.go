package sink

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/internal/rebuild"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
)

func TestARequestNamesTheOtherTablesOfItsTopics(t *testing.T) {
	t.Parallel()

	const conflicts = "New records wait in Kafka until you have also rebuilt s/b, s/c, which *" + mustOutlast
	wantWarnings(t, map[string]sceneCase{
		"they conflict": {
			routed + noBronze, "blocked", "topic.override.t.silver.partition.by=n", conflicts + " * also apply to s/0, s/b, s/c. *.",
		},
		"a setting that is not of tables": {routed, "", "topic.override.t.commit.interval.ms=900", ""},
	})
}

func TestARetentionThatDeletesRowsOfSiblingsNeedsConsent(t *testing.T) {
	t.Parallel()

	const set = "topic.override.t.silver."
	const harmless = set + "retention.ms=86400000 "
	const expiring = harmless + set + "retention.column=at "
	const onlySiblings = expiring + set + "filter=after.n>4 " // The filter leaves no row of s/a to expire.
	const counts = "The new retention applies to the whole topic, *: 2 of s/b, 1 of s/c."
	const refused = "refused: s/a is not rebuilt. " + counts + " *. * --drop-rows"
	const noLoss = "The retention of s/a changes *. The properties are set for the whole topic, *. *."
	wantWarnings(t, map[string]sceneCase{
		"only siblings lose":   {routed + noBronze, "", onlySiblings, refused},
		"a dry run":            {routed + noBronze, "", onlySiblings + "--dry-run", refused},
		"all tables lose":      {routed + noBronze, "", expiring, "refused: s/a: the rebuild would drop 4 rows ** --drop-rows\n" + counts},
		"it is accepted":       {routed + noBronze, "", expiring + "--drop-rows", "These rows would go: 4 ** " + counts + " An undo **"},
		"no row is that old":   {routed + noBronze, "", harmless, noLoss},
		"bronze restores them": {routed, "", expiring, noLoss},
	})
}

func TestAWarningListsTenSiblings(t *testing.T) {
	t.Parallel()

	paths := strings.Fields("a b c d e f g h i j k l")
	expect.Equal(t, listSiblings(paths[:10]), "a, b, c, d, e, f, g, h, i, j")
	expect.Equal(t, listSiblings(paths), "a, b, c, d, e, f, g, h, i, j, and 2 more")
}

func TestARequestWarnsOfValuesThatSiblingsLoseForGood(t *testing.T) {
	t.Parallel()

	const had, set = routed + noBronze + salted, "topic.override.t.silver."
	const applies = "**they also apply to s/0, s/b, s/c. * stops."
	const final = applies + " Neither --undo nor --cancel restores *."
	wantWarnings(t, map[string]sceneCase{
		"a mask":         {had, "", set + "columns.mask=zip", final},
		"an exclusion":   {had, "", set + "columns.exclude=zip", final},
		"an inclusion":   {had, "", set + "columns.include=n", final},
		"a type":         {had, "", set + "columns.types=n:string", final},
		"a computation":  {had, "", set + "columns.computed={'n':1}", final},
		"an order":       {had, "", set + "sort.by=n", applies},
		"with bronze":    {routed + salted, "", set + "columns.mask=zip", applies},
		"the same again": {had, sortAll, set + "sort.by=n", ""},
	})
}

// sortAll rebuilds s/a with a property that s/b and s/c get too. After that, rebuildSiblings rebuilds those two.
const (
	sortAll         = "rebuild topic.override.t.silver.sort.by=n; finished;"
	rebuildSiblings = "table s/b; rebuild; finished; table s/c; rebuild; finished; table s/a;"
)

func TestAnUndoSaysWhatIsLeftToDoInTheSiblings(t *testing.T) {
	t.Parallel()

	const reverted = "The properties are reverted for the whole topic, but the undo changes no stored row of s/0, s/b, s/c."
	const withBronze = reverted + " To apply the former properties to those rows, rebuild those tables."
	const maskAll = "rebuild topic.override.t.silver.columns.mask=zip; finished"
	wantWarnings(t, map[string]sceneCase{
		"with bronze":              {routed, sortAll, "--undo", withBronze},
		"without":                  {routed + noBronze, sortAll, "--undo", reverted},
		"values are lost":          {routed + noBronze + salted, maskAll, "--undo", "** " + reverted + " * keep their hashes, *."},
		"they were rebuilt too":    {routed, sortAll + rebuildSiblings, "--undo", withBronze + " *. * undo the rebuild of s/b, s/c next."},
		"only the last was":        {routed, sortAll + "table s/c; rebuild; finished; table s/a", "--undo", "** undo the rebuild of s/c next."},
		"they were rebuilt before": {routed, rebuildSiblings + sortAll, "--undo", withBronze},
		"no property is reverted":  {routed, "rebuild; finished;" + rebuildSiblings, "--undo", ""},
	})
}

func TestTheRebuildsOfSiblingsCanBeUndoneInEitherOrder(t *testing.T) {
	t.Parallel()

	const all = sortAll + rebuildSiblings
	const keeps = "The topic keeps its properties until you also undo the rebuild of s/a, *. *."
	wantWarnings(t, map[string]sceneCase{
		"a sibling first":        {routed, all + "table s/b", "--undo", keeps},
		"after a dry run":        {routed, all + "rebuild --undo --dry-run; table s/b", "--undo", keeps},
		"its undo is pending":    {routed, all + "table s/c; rebuild --undo; table s/a", "--undo", "refused: * undo of s/c has not begun yet. *"},
		"one sibling afterwards": {routed, all + "rebuild --undo; table s/b", "--undo", ""},
		"the other afterwards":   {routed, all + "rebuild --undo; table s/c", "--undo", ""},
		"after a further change": {routed, all + "rebuild --undo; table s/b; put " + aboveOne, "--undo", "refused: * have changed since. *"},
	})
}

func TestASiblingIsNotUndoneFirstIfThatLosesValues(t *testing.T) {
	t.Parallel()

	const masked = "rebuild topic.override.t.silver.columns.mask=zip; finished;" + rebuildSiblings
	const had, keeps = routed + noBronze + salted, "**The topic keeps its properties **"
	wantWarnings(t, map[string]sceneCase{
		"a mask":      {had, masked + "table s/b", "--undo", "refused: ** Run `sluice table rebuild s/a --undo --yes` first, **"},
		"an order":    {had, sortAll + rebuildSiblings + "table s/b", "--undo", keeps},
		"with bronze": {routed + salted, masked + "table s/b", "--undo", keeps},
	})

	// After an erasure, the rebuild of s/a can no longer be undone.
	s := newFilledScene(t, had).play(masked + "table s/a")
	s.edit(func(p rebuildlog.Properties) { p[delta.PropHistoryDropped] = "1" })
	_, err := s.play("table s/b").request("--undo")
	expect.NoError(t, err)
}

func TestATableThatAwaitsItsUndoIsNotRebuilt(t *testing.T) {
	t.Parallel()

	const had, awaits = routed + noBronze, sortAll + rebuildSiblings + "rebuild --undo; table s/b;"
	const refused = "refused: ** Run `sluice table rebuild s/b --undo --yes` first, and then repeat this command if it is still needed"
	wantWarnings(t, map[string]sceneCase{
		"no property": {had, awaits, "", refused},
		"a property":  {had, awaits, "topic.override.t.silver.columns.types=b/zip:string", refused},
		"a dry run":   {had, awaits, "--dry-run", refused},
	})

	erased := newFilledScene(t, had).play(awaits)
	erased.edit(func(p rebuildlog.Properties) { p[delta.PropHistoryDropped] = "1" })

	for name, s := range map[string]*rebuildScene{
		"after an erasure":       erased,
		"after a further change": newFilledScene(t, had).play(awaits + "put topic.override.t.silver.sort.by=zip"),
		"before the first undo":  newFilledScene(t, had).play(sortAll + rebuildSiblings + "table s/b"),
		"with bronze":            newFilledScene(t, routed).play(awaits),
	} {
		_, err := s.request("")
		expect.Equal(t, err, nil, name)
	}
}

func TestTopicsThatShareATableDoNotGetEachOthersPaths(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, routed)
	for key, want := range map[string]int{"silver.keys": 3, "silver.path": 1, config.TableRenamesKey: 1} {
		p := s.plan()
		p.patch = rebuild.Patch{config.OverrideKey("t", key): nil}
		s.sink.extendToPeers(t.Context(), p, s.sink.Topics)
		expect.Equal(t, len(p.patch), want, key)
	}
}
