package publisher

import (
	"fmt"
	"io"
	"testing"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestNoticesEndOnlyWhenAllTablesHaveBeenTried(t *testing.T) {
	t.Parallel()

	troubled := Status{
		Complete:  true,
		Problems:  map[string]Trouble{"c": {"behind", "fix"}},
		Histories: map[string]string{"c": "short"},
		Unvended:  map[string]string{"c": "refused"},
	}

	var reporter notice.List
	troubled.Post("c", &reporter)
	Status{}.Post("c", &reporter)

	got := map[notice.Key]string{}
	for _, n := range reporter.All() {
		got[n.Key] = fmt.Sprintf("%s, %s, standing: %t, information: %t", n.Text, n.Repair, n.Standing, n.Information)
	}
	expect.Equal(t, got, map[notice.Key]string{
		{Kind: "catalog-incomplete", Subject: "iceberg"}: "behind, fix, standing: true, information: false",
		{Kind: "catalog-history-short"}:                  "short, , standing: true, information: true",
		{Kind: "catalog-credentials"}:                    "refused, sluice doctor, standing: true, information: false",
	})

	troubled.Post("other", &reporter)
	expect.Equal(t, len(reporter.All()), 0)
}

func TestAnUndoneChangeIsReportedEachTimeForItsTable(t *testing.T) {
	t.Parallel()

	name := catalog.Identifier{Namespace: []string{"db"}, Name: "t"}
	for _, n := range []notice.Notice{Overwritten("silver/t", name), TagsRemoved("silver/t", name, nil)} {
		expect.Equal(t, []any{n.Table, n.Reopens}, []any{"silver/t", true})
		expect.Contains(t, n.Text, "db.t")
	}
}

func TestEachConnectorIsToldOfItsFirstFailedTable(t *testing.T) {
	t.Parallel()

	failed := func(connector, path string, err error) Problem {
		target := Target{Connector: connector, OfSink: connector == "own", Name: catalog.Identifier{Name: path}}
		return Problem{Path: path, Target: target, Err: err, Root: root}
	}
	problems := []Problem{
		failed("own", "f", io.EOF), failed("own", "e", io.EOF), failed("taken", "c", catalog.ErrTaken), failed("copy", "a", catalog.ErrCopy),
		{Target: Target{Destination: Destination{Lake: "closed"}}, Err: io.EOF},
	}

	served := Catalogs{"fine": {Lake: "fine"}, "own": {}, "unopened": {Lake: "closed"}}
	got := statusOf(problems, served, func(sink, text string) string { return sink + ": " + text })
	expect.Prints(t, got.Failing, "[{own a} {unopened silver.probe}]")
	expect.Contains(t, got.Findings[0], "4 tables cannot be published, such as a")
	expect.Contains(t, got.Findings[0], "has code that does this")
	expect.Equal(t, len(got.Problems), 4)

	for connector, want := range map[string]Trouble{
		"own":      {"own: 2 of this connector's tables are missing or out of date in the Iceberg catalog, such as e.", "sluice doctor"},
		"taken":    {"Rename or drop that entry", ""},
		"unopened": {"merges continue. unopened: EOF.", "sluice doctor"},
		"copy": {"The PyIceberg code below", `for name, path in [("a", "a")]: catalog.load_table(name).transaction()` +
			`.set_properties({"sluice.location": "s3://lake/" + path}).commit_transaction()`},
	} {
		expect.Contains(t, got.Problems[connector].Text, want.Text, connector)
		expect.Equal(t, got.Problems[connector].Repair, want.Repair, connector)
	}

	both := []Problem{failed("c", "bronze/t", io.EOF), failed("c", "silver/t", io.EOF)}
	expect.Prints(t, findingsOf(both), "[2 tables cannot be published, such as bronze/t: EOF]")
	expect.Contains(t, describeUnvended(both)["c"], "such as silver/t")
}
