package sink

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/class"
)

// reporters is a cluster of which only the connectors' notices are known.
type reporters struct {
	class.Cluster
	byName map[string]*notice.List
}

func (b reporters) Reporter(name string, _ uint64) notice.Reporter { return b.byName[name] }

func (b reporters) Connectors() (all []cluster.Connector) {
	for name := range b.byName {
		all = append(all, cluster.Connector{Name: name})
	}
	return all
}

func TestTheSettingsOfATableThatASourceHoldsBackAreNotUnused(t *testing.T) {
	cfg, err := config.Parse(map[string]string{
		"name":            "lake",
		"connector.class": config.LakehouseClass,
		"topics.regex":    ".*",
		"topic.override.waiting.silver.columns.exclude": "pin",
		"topic.override.wrong.silver.columns.exclude":   "pin",
	},
		config.Defaults{LakeURL: "file:///lake"}.ForTasks())
	if err != nil {
		t.Fatal(err)
	}

	source, sink := &notice.List{}, &notice.List{}
	source.Raise(notice.Notice{Key: notice.Key{Kind: kindSkippedTable, Table: "waiting"}})
	node := class.Node{Cluster: reporters{byName: map[string]*notice.List{"shop": source, "lake": sink}}}
	(&connector{Sink: cfg}).noteUnusedOverrides(node, []cluster.Topic{{Name: "orders"}})
	if all := sink.All(); len(all) != 1 || all[0].Subject != "wrong" {
		t.Errorf("the notices are %v", all)
	}
}

func TestRebuildOfARemovedTopicLosesItsNotice(t *testing.T) {
	reporter := &notice.List{}
	for _, path := range []string{"silver/kept", "silver/removed"} {
		reporter.Raise(notice.Notice{Key: apitypes.RebuildNoticeKey(apitypes.KindRebuildRunning, path)})
	}

	s := &connector{Sink: &config.Sink{Name: "c"}}
	node := class.Node{Cluster: reporters{byName: map[string]*notice.List{"c": reporter}}}
	s.endFormerRebuilds(node, []cluster.Task{{ID: cluster.TaskID{Kind: cluster.TableTask, Table: "silver/kept"}}})
	if open := reporter.Keys(apitypes.KindRebuildRunning); len(open) != 1 || open[0].Table != "silver/kept" {
		t.Errorf("the open notices are %v", open)
	}
}

// wantFindings checks what validation says about each change of settings. It has a line for each finding.
func wantFindings(t *testing.T, cases map[string]sceneCase) {
	t.Helper()

	for name, c := range cases {
		s := newFilledScene(t, c.had).play(c.history)
		var lines []string
		for _, p := range s.with(c.arguments).Check(t.Context(), s.node) {
			lines = append(lines, map[bool]string{true: "note ", false: "error "}[p.Note]+p.Key+": "+p.Reason)
		}
		wantText(t, strings.Join(lines, "\n"), c.want, name)
	}
}

func TestValidationWarnsBeforeHiddenValuesBecomeReadable(t *testing.T) {
	t.Parallel()

	const hides, shows = "silver.columns.exclude=zip,at ", "silver.columns.exclude=at "
	reveals := func(what string) string {
		return "note : " + apitypes.RevealWarning + "the stored rows hide " + what + ", but *. To keep *"
	}
	wantFindings(t, map[string]sceneCase{
		"one of two":           {hides, "", shows, reveals("zip in s")},
		"it is masked instead": {hides, "", shows + masksZip, ""},
		"a mask under review":  {masksZip, "", "silver.columns.mask= columns.new=review", "**zip is awaiting review**"},
		"it is under review":   {hides, "", shows + "columns.new=review", ""},
		"it was never there":   {hides, "zip missed", shows, ""},
		"it is shown already":  {hides, "put " + shows, "commit.interval.ms=900", ""},
		"its topics return":    {hides, "put topics=x " + shows, "topics=t,u", reveals("zip in s")},
		"in many tables":       {routed + hides, "put topics=u", shows, reveals("zip in s/a; zip in s/b")},
	})
}

func TestValidationSaysWhatItCouldNotRead(t *testing.T) {
	t.Parallel()

	const hides, shows = "silver.columns.exclude=zip", "silver.columns.exclude="
	for _, c := range []struct{ had, change, unreadable, want string }{
		{hides, shows, "s/b/", "**hide zip in s/a; zip in s/c; zip in s/d, **not checked: s/b could **"},
		{hides, shows, "s/c/_sluice", "**not checked: s/c could **"},
		{hides, shows, "bronze/w/", "**not checked: the tables of w could **"},
		{hides, shows + " topics= topics.regex=.*", "nothing", "**not checked: the topics of topics.regex could **"},
		{hides, hides + ",typo", "s/b/", "[{ not checked: s/b could *. *. true unchecked}]"},
		{"", oneDayByAt, "s/d/", "**each may lose stored rows**s/a changes*deletes 4 rows**not checked: s/d could **"},
	} {
		s := newFilledScene(t, routed+c.had)
		s.lake = storetest.Wrap(s.lake).Fail(storetest.Any, c.unreadable, objstore.ErrPermission)
		wantText(t, fmt.Sprint(s.with(c.change).Check(t.Context(), s.node)), c.want, c)
	}
}

func TestValidationAdvisesNoRebuildOfUnreadTablesThatRebuildThemselves(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string]string{
		"cdc.format=debezium":                                "*The tables that were not checked will be rebuilt**",
		"cdc.format=debezium silver.rebuild.automatic=false": "*new rows only: silver.filter does not remove**",
		"": "*new rows only: silver.filter does not remove**",
	} {
		s := newFilledScene(t, "")
		s.lake = storetest.Wrap(s.lake).Fail(storetest.Any, "s/", objstore.ErrPermission)
		wantText(t, fmt.Sprint(s.with(settings+" silver.filter=after.n>0").Check(t.Context(), s.node)), "*"+want, settings)
	}
}

func TestValidationRefusesToHideAKeyOrAPeriod(t *testing.T) {
	t.Parallel()

	const byDay, hidden = "silver.partition.by=n,day(at) ", ": it would hide at_day, which is the partition column of day(at). *"
	const own, emptied = "topic.override.u.bronze.columns.exclude", "error bronze.columns.exclude: it would empty the key column zip of s"
	wantFindings(t, map[string]sceneCase{
		"a period":          {byDay, "", "silver.columns.exclude=at_day topic.override.t.commit.interval.ms=900", "error *.exclude" + hidden},
		"for one topic":     {byDay, "", own + "=at_day", "error " + own + hidden},
		"it was accepted":   {byDay, "put silver.columns.exclude=at_day", "tasks.max=2", ""},
		"a plain partition": {byDay, "", salted + "silver.columns.mask=n", "note : new rows only: a mask is text**"},
		"a stored key":      {"silver.keys=n,zip", "", "cdc.format=debezium silver.keys= bronze.columns.exclude=zip", emptied + ", *. *"},
		"another key":       {"silver.keys=n,zip", "", "cdc.format=debezium silver.keys=n bronze.columns.exclude=zip", "note **"},
		"a former key":      {"silver.keys=n,zip", "", "silver.keys= bronze.columns.exclude=zip", "note **"},
		"a new table":       {"", "", "cdc.format=debezium silver.path=new bronze.columns.exclude=zip", ""},
	})
}

func TestValidationChecksANewSortOrder(t *testing.T) {
	t.Parallel()

	const structs, byList = "silver.json.nested=struct ", "silver.sort.by=tags "
	const retyped = "**note silver.sort.by: The stored rows of s get the new types only with **"
	wantFindings(t, map[string]sceneCase{
		"a number":        {structs, "", "silver.sort.by=n", ""},
		"a list":          {routed + structs, "put topics=u", byList, "error silver.sort.by: s/a cannot be sorted*\nerror *: s/b cannot *"},
		"it was accepted": {structs, "put " + byList, "commit.interval.ms=900", ""},
		"another type":    {structs, "", byList + "silver.columns.types=tags:string", retyped},
		"no more lists":   {structs, "", byList + "silver.json.nested=", retyped},
	})
}

func TestValidationNotesWhichTablesStopOrLoseRows(t *testing.T) {
	t.Parallel()

	const byN, expires = "silver.partition.by=n", "note silver.retention.ms: The retention of "
	wantFindings(t, map[string]sceneCase{
		"a conflict":         {"", "", byN, "note silver.partition.by: Tables that conflict * until they are rebuilt: s *."},
		"an earlier one":     {"", "put " + byN, "commit.interval.ms=900", ""},
		"a new connector":    {oneDay + "silver.sort.by=n", "", "name=new", ""},
		"a longer retention": {oneDay, "", "silver.retention.ms=96400000", ""},
		"another column":     {oneDay, "", oneDayByAt, expires + "s changes from * timestamp to * after at, *."},
		"many tables":        {routed, "put topics=u", oneDay, expires + "s/a *.\n" + expires + "s/b *."},
	})
}

func TestValidationSaysThatStoredRecordsKeepTheirProtobufMessage(t *testing.T) {
	t.Parallel()

	file := func(messages string) string {
		path := t.TempDir() + "/a.proto"
		expect.NoError(t, os.WriteFile(path, []byte(`syntax = "proto3"; `+messages), 0o600))
		return "value.converter.schema.file=" + path
	}

	s := newScene(t, "value.converter=ProtobufConverter "+file("message A { int32 a = 1; } message B { int32 b = 1; }"))
	for change, want := range map[string]string{
		"value.converter.schema.message=B":              "**with a new sink**",
		file("message B { int32 b = 1; }"):              "**with a new sink**",
		file("message A { int32 a = 1; int32 b = 2; }"): "[]",
		"value.converter.schema.message=A":              "[]",
		"commit.interval.ms=900":                        "[]",
	} {
		wantText(t, fmt.Sprint(s.with(change).Check(t.Context(), s.node)), want, change)
	}
}
