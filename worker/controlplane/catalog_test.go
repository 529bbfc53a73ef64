package controlplane_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/controlplane"
	"sluice.io/sluice/worker/controlplane/controlplanetest"
	"sluice.io/sluice/worker/deadletter"
)

// pathsOf returns the paths of some tables. Those that are abandoned are in parentheses.
func pathsOf(tables []controlplane.Table) string {
	var paths []string
	for _, table := range tables {
		if table.Abandoned {
			table.Path = "(" + table.Path + ")"
		}
		paths = append(paths, table.Path)
	}
	return strings.Join(paths, " ")
}

func TestOnlyASearchFindsTheTablesThatAConnectorHasLeftBehind(t *testing.T) {
	t.Parallel()

	l, events := newLakehouse(t), []string{`{"kind":"a"}`, `{"kind":"b"}`}
	l.AddSource("db")
	l.append(l.sink("deleted", "", "gone"), "gone", events...)
	l.Remove("deleted")
	l.append(l.sink("s", "", "old"), "old", events...)
	cfg := l.sink("s", byKind, "t")
	l.append(cfg, "t", events...)
	l.merge(cfg, "t", events...)

	tables, s := expect.Must(l.Answers.SelectTables(t.Context(), apitypes.TableFilter{})), l.progress(cfg, "t").Cached()
	expect.Equal(t, pathsOf(tables), "bronze/t silver/t.a silver/t.b")
	expect.Equal(t, tables[0], controlplane.Table{
		Path:        "bronze/t",
		Lake:        l.lake.URL(),
		Kind:        "bronze",
		Connector:   "s",
		Report:      tables[0].Report,
		Version:     3,
		Files:       1,
		Rows:        2,
		Bytes:       s.SizeBytes(),
		CommittedMs: s.Timestamp.UnixMilli(),
	})

	tables = expect.Must(l.Answers.SelectTables(t.Context(), apitypes.TableFilter{Abandoned: true}))
	expect.Equal(t, pathsOf(tables), "(bronze/old) bronze/t silver/t.a silver/t.b")
	expect.Contains(t, tables[0].HealthReason, "now has a different configuration")
	expect.Contains(t, expect.Must(l.Answers.Page(t.Context(), "", "bronze/gone")).HealthReason, "which wrote bronze/gone, is deleted")
}

func TestAListReadsOnlyWhatItsCallerNeeds(t *testing.T) {
	t.Parallel()

	lake := storetest.Wrap(mem.New("lake")).WithURL("remote://lake")
	l := &lakehouse{Pipeline: controlplanetest.NewPipeline(t, lake), t: t, lake: lake}
	events := []string{`{"kind":"a"}`, `{"kind":"b"}`}
	for name, settings := range map[string]string{"orders": "", "users": "", "routed": byKind} {
		cfg := l.sink(name, settings, name)
		l.append(cfg, name, events...)
		l.merge(cfg, name, events...)
	}
	l.sink("empty", "", "empty")

	requestsFor := func(path string) int {
		return len(slices.DeleteFunc(lake.TakeRequests(), func(r storetest.Request) bool { return !strings.Contains(r.Key, path) }))
	}

	for filter, want := range map[apitypes.TableFilter]string{
		{Suffix: "ORDERS"}:    "bronze/orders silver/orders",
		{Suffix: "b"}:         "silver/routed.b",
		{Connector: "routed"}: "bronze/routed silver/routed.a silver/routed.b",
		{Connector: "empty"}:  "",
	} {
		lake.TakeRequests()
		expect.Equal(t, pathsOf(expect.Must(l.Answers.SelectTables(t.Context(), filter))), want)
		expect.Equal(t, requestsFor("users"), 0)
	}

	all := expect.Must(l.Answers.SelectTables(t.Context(), apitypes.TableFilter{}))
	expect.Equal(t, requestsFor("silver/empty"), 2)

	places := expect.Must(l.Answers.TablePlaces(t.Context()))
	expect.Equal(t, requestsFor("silver/users"), 2)
	expect.Equal(t, len(places), len(all))
	for i := range all {
		expect.Equal(t, places[i].Path, all[i].Path)
	}
}

func TestAFormerBronzeTableIsListedAndCanBeDroppedOnceItsTopicHasSwitched(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	l.AddSource("db")
	l.append(l.sink("s", "", "u"), "u", `{"kind":"a"}`)
	cfg := l.sink("s", byKind+"bronze.enabled=false", "empty", "t", "u")
	l.merge(cfg, "t", `{"kind":"a"}`, `{"kind":"b"}`)

	tables := expect.Must(l.Answers.SelectTables(t.Context(), apitypes.TableFilter{}))
	expect.Equal(t, pathsOf(tables), "(bronze/u) silver/t.a silver/t.b")
	expect.Contains(t, tables[0].HealthReason, "keeps its raw records until you run `sluice table drop bronze/u`")

	drop := func() error {
		_, err := l.Answers.DropTable(t.Context(), controlplane.DropRequest{Table: "bronze/u"})
		return err
	}
	expect.Error(t, drop(), "connector s still needs bronze/u")
	offsets := l.progress(cfg, "u")
	expect.Error(t, drop(), "connector s still needs bronze/u")
	expect.NoError(t, bronze.SetInUse(t.Context(), offsets, true))

	id := expect.Must(delta.Open(t.Context(), l.lake, "bronze/u")).Cached().Metadata.ID
	expect.NoError(t, drop())
	expect.Equal(t, string(expect.Must(l.lake.Get(t.Context(), lakeformat.Dropped+id))), "bronze/u", "the record for backups")
}

func TestOnlyASinkWithoutAnyBronzeIsSpreadOverTheNodes(t *testing.T) {
	t.Parallel()

	for settings, togetherAndBilled := range map[string]string{
		"bronze.enabled=false": "[false false]",
		"topic.override.t.bronze.enabled=false lake.url=s3://lake": "[true true]",
	} {
		needs := newLakehouse(t).Answers.Placement(controlplanetest.Configured("s", "LakehouseSink cdc.format=append topics=t,u "+settings))
		expect.Prints(t, []bool{needs.Together, needs.Billed}, togetherAndBilled, settings)
	}
}

func TestAMissingTableCanBeBuiltButNeitherUndoneNorErased(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	l.merge(l.sink("s", "", "t", "u"), "t", `{"pin":1}`)
	expect.Prints(t, expect.Must(l.Answers.RebuildTable(t.Context(), apitypes.RebuildRequest{Table: "silver/u", DryRun: true})).Topics, "[u]")
	_, err := l.Answers.RebuildTable(t.Context(), apitypes.RebuildRequest{Table: "silver/u", DryRun: true, Undo: true})
	expect.Error(t, err, "there is no table silver/u")

	erasures := controlplane.NewErasures(controlplane.ErasureOptions{
		Connectors: l.Answers,
		Formats:    formats.Default(),
		Require:    func(context.Context, uint32) error { return nil },
	})

	id := expect.Must(delta.Open(t.Context(), l.lake, "silver/t")).Cached().Metadata.ID
	for table, want := range map[[2]string]string{
		{"silver/t", id}:         "",
		{"silver/t", "replaced"}: "not a table in the lakes",
		{"silver/u", id}:         "not a table in the lakes",
	} {
		_, err := erasures.Request(t.Context(), controlplane.ErasureRequest{Table: table[0], TableID: table[1], Column: "pin"})
		expect.Error(t, err, want, table)
	}
}

func TestAStoppedSinkIsTheNextWriterOfTheTablesThatItClaimsOrHasWritten(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ settings, past, want string }{
		{"topics=t.a", "", "s"},
		{"topics.regex=t.*", "", "s"},
		{"topics=t " + byKind, "", "s"},
		{"topics=u " + byKind, "", ""},
		{"topics.regex=u.*", "other", ""},
		{"topics=u", "s", "s"},
	} {
		for target, want := range map[cluster.TargetState]string{cluster.TargetStopped: c.want, cluster.TargetRunning: ""} {
			l, s := newLakehouse(t), controlplanetest.Configured("s", "LakehouseSink cdc.format=append "+c.settings)
			s.Target = target
			l.Add(s)
			next, _ := controlplane.NextWriter(l.Answers, t.Context(), l.lake, "silver/t.a", []string{c.past}, nil)
			expect.Equal(t, next, want, c, target)
		}
	}
}

func TestWhichTopicsANoticeAboutLettersConcerns(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	l.sink("s", byKind, "t", "u")
	for subject, want := range map[string]string{"bronze/t": "[t]", "silver/u.a": "[u]", "v": "[v]", "silver/unknown": "[]"} {
		expect.Prints(t, controlplane.NoticedTopics(subject, l.Answers.Graph().Flows("s"), &deadletter.Letters{}), want, subject)
	}
}

func TestTheStoredSizeOfATableIsListedOnRequest(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	cfg := l.sink("s", "", "t")
	l.append(cfg, "t", `{"n":1}`)
	table := l.progress(cfg, "t")
	usage, _, err := vacuum.Survey(t.Context(), table.Cached(), time.Now())
	expect.NoError(t, err)
	expect.NoError(t, vacuum.WriteUsage(t.Context(), table, usage))

	expect.Equal(t, expect.Must(l.Answers.SelectTables(t.Context(), apitypes.TableFilter{}))[0].StoredBytes, usage.Bytes)
	expect.Equal(t, expect.Must(l.Answers.SelectTables(t.Context(), apitypes.TableFilter{Abandoned: true}))[0].StoredBytes, usage.Bytes)
}
