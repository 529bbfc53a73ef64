package sink

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/sink/goldimpact"
)

// goldCluster has the gold connectors g0, g1 and so on.
type goldCluster struct {
	class.Cluster
	queries []string
}

func (c goldCluster) Connectors() (all []cluster.Connector) {
	for i, query := range c.queries {
		properties := map[string]string{"connector.class": "LakehouseGold", "gold.query": query}
		all = append(all, cluster.Connector{Name: fmt.Sprint("g", i), Config: properties})
	}
	return all
}

// newGoldScene returns a scene with the tables s/t and s/u, whose key is n. The table s/away cannot be read.
func newGoldScene(t *testing.T, settings string, queries ...string) (*scene, *storetest.Bucket) {
	s := newEmptyScene(t, "cdc.format=auto silver.keys=n silver.path=s/${topic} "+settings)
	s.receive("s/t", "t", 1, apitypes.RecordPlace{}, apitypes.RecordPlace{Partition: 1})
	s.receive("s/u", "u", 1, apitypes.RecordPlace{})

	lake := storetest.Wrap(s.lake).Fail(storetest.Any, "s/away/", objstore.ErrPermission)
	s.lake = lake
	s.node.Cluster = goldCluster{Cluster: s, queries: queries}
	return s, lake
}

// goldAdvice returns the warnings of a rebuild of s/t with other settings.
func (s *scene) goldAdvice(settings string) string {
	change := goldimpact.Change{Before: s.sink.Sink, Next: s.with(settings).Sink, Topics: []string{"t"}, Rebuilt: []string{"s/t"}}

	var lines []string
	for _, problem := range s.sink.goldWarnings(s.t.Context(), s.node, change) {
		lines = append(lines, problem.Reason)
	}
	return strings.Join(lines, "\n")
}

func TestAdviceForGoldTables(t *testing.T) {
	t.Parallel()

	const (
		soft, hidesZip = "silver.delete.mode=soft", "silver.columns.exclude=zip"
		groups         = "SELECT zip, count(*) c FROM s.t GROUP BY zip"
		joinsAway      = "SELECT t.zip FROM s.t JOIN s.away a ON a.n = t.n"
		now, later     = "** To correct it, run `**`.", "** To correct it after the rebuild, run `**`."
	)

	for name, c := range map[string]struct{ had, change, query, want string }{
		"soft deletes exist":     {soft, "", groups, now},
		"soft deletes begin":     {"", soft, groups, later},
		"soft deletes end":       {soft, "silver.delete.mode=hard", "SELECT n FROM s.t WHERE NOT _cdc_deleted", later},
		"a history begins":       {"", "silver.scd.type=2", groups, later},
		"a column is excluded":   {"", hidesZip, groups, now},
		"a join keeps its key":   {"", hidesZip, "SELECT t.zip FROM s.t JOIN s.u ON u.n = t.n", `**, run **(SELECT "n", CAST(NULL **`},
		"a filter needs no plan": {soft, "", joinsAway, now},
		"a long name":            {soft, "", "SELECT s.t.n FROM s.t", "**, edit the gold.query of g0, **IS NOT TRUE)."},
		"the plan fails":         {"", hidesZip, joinsAway, "** no longer uses that data.\nnot checked: gold/g0 could **"},
	} {
		s, _ := newGoldScene(t, c.had, c.query)
		wantText(t, s.goldAdvice(c.change), c.want, name)
	}
}

func TestGoldTablesShareTheLogsThatWereRead(t *testing.T) {
	t.Parallel()

	const join = "SELECT t.zip FROM s.t JOIN s.u ON u.n = t.n"
	s, lake := newGoldScene(t, "", join, join, join)
	expect.Equal(t, strings.Count(s.goldAdvice("silver.columns.exclude=zip"), "sluice connector put"), 3)

	var firstCommits int
	for _, request := range lake.Requests(storetest.Read) {
		if strings.HasSuffix(request.Key, "0000.json") {
			firstCommits++
		}
	}
	expect.Equal(t, firstCommits, 2)
}
