package snapshots

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/debeziumprops"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAPatternConcernsTheTablesInWhichItCanMatchAColumn(t *testing.T) {
	const all = "public.users public.users2 public.orders crm.users"
	for list, want := range map[string]string{
		``:                                   "",
		`.*\.users\.mail`:                    "public.users crm.users",
		`^PUBLIC[.]Users[.](mail|fax)$`:      "public.users",
		`public.users.mail`:                  "public.users",
		`public\.users.*`:                    "public.users public.users2",
		`crm\..*, public\.orders\.pin`:       "public.orders crm.users",
		`public\.\w{1\,5}\.mail`:             "public.users",
		`\Qpublic.orders\E\.a|crm\.users\.b`: "public.orders crm.users",
		`public\.users`:                      "",
		`.*\.mail`:                           all,
		`.*secret.*`:                         all,
		`.*.users.mail`:                      all, // It matches a column users_mail.
		`(?!public).*\.users\.mail`:          all,
	} {
		for _, key := range []string{"column.exclude.list", "column.mask.with.3.chars", "column.truncate.to.3.chars"} {
			patterns := hidingPatterns(&debeziumprops.Config{Props: map[string]string{key: list, "table.include.list": ".*"}})
			got := slices.DeleteFunc(strings.Fields(all), func(table string) bool {
				return !slices.ContainsFunc(patterns, func(pattern string) bool { return mayMatchColumnOf(pattern, []string{table}) })
			})
			expect.Equal(t, strings.Join(got, " "), want, key, list)
		}
	}
}

// renamedTables has topics for the tables gone, kept and moved. Only the last was seen under another name.
type renamedTables struct {
	Cluster
	Database
}

func (renamedTables) Topics(string) []cluster.Topic {
	return []cluster.Topic{{Name: "gone"}, {Name: "kept"}, {Name: "moved"}}
}

func (renamedTables) NamesOf(e capture.Entry) []string {
	return map[string][]string{"moved": {"p.before"}}[e.ID.Name]
}

func (renamedTables) Due() []Due {
	return []Due{{Table: "p.kept"}, {Table: "p.partial", MayLackRows: true}}
}

func TestOnlyARenamedOrNewTableMayHaveHadAnotherName(t *testing.T) {
	sink := expect.Must(config.Parse(map[string]string{
		"name":            "s",
		"connector.class": config.LakehouseClass,
		"topics.regex":    ".*",
		"lake.url":        "file:///unused",
	}, config.Defaults{}))
	l := &Loop{Sink: sink, Cluster: renamedTables{}, Database: renamedTables{}}

	l.targets = map[string][]target{"new": {{Name: "p.new", Topic: "new"}}}
	for _, name := range []string{"gone", "kept", "moved", "partial"} {
		l.targets[name] = []target{{Name: "p." + name, Topic: name, Path: sink.SilverTable(name)}}
	}
	for _, name := range []string{"kept", "moved", "new", "partial"} {
		l.catalog = append(l.catalog, capture.Entry{ID: capture.TableID{Schema: "p", Name: name}})
	}

	for name, want := range map[string]string{
		"kept":    "p.kept",
		"moved":   "p.moved p.before",
		"new":     "p.new p.gone",
		"partial": "p.partial p.gone",
	} {
		expect.Equal(t, expect.Must(l.possibleNames(t.Context(), l.targets[name][0])), strings.Fields(want))
	}
}
