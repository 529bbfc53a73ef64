package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// awaitListed waits until the log of a bronze table lists one of its many silver tables. That follows the first commit of the silver
// table, and only then do the checks of a configuration find it.
func (s *shop) awaitListed(bronze, silver string) {
	s.t.Helper()
	lists := func(commit string) bool {
		return strings.Contains(string(expect.Must(os.ReadFile(commit))), silver+`"`)
	}

	proc.Eventually(s.t, time.Minute, bronze+" lists "+silver, func() (bool, string) {
		commits := expect.Must(filepath.Glob(filepath.Join(s.table(bronze), "_delta_log", "0*.json")))
		return slices.ContainsFunc(commits, lists), strings.Join(commits, " ")
	})
}

func TestSortOrderOfExistingTables(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.br.Topic("clicks", 2)
	s.br.Put(broker.Rec("clicks", 0, "", `{"kind":"a","user":{"id":2}}`), broker.Rec("clicks", 1, "", `{"kind":"b","page":"/"}`))
	s.run(0, "connector create clicks topics=clicks cdc.format=append commit.interval.ms=50 silver.json.nested=struct "+
		"format.append.table.field=kind silver.path=silver/clicks/${table}")
	s.awaitRows("silver/clicks/a", 1)
	s.awaitRows("silver/clicks/b", 1)
	s.awaitListed("bronze/clicks", "silver/clicks/a")

	s.run(1, "connector put clicks --patch silver.sort.by=user", "silver/clicks/a cannot be sorted", "nested type struct")
	s.run(0, "connector put clicks --patch silver.sort.by=user.id")
	s.until("table history "+s.table("silver/clicks/a"), "SET TBLPROPERTIES")
	s.until("connector status clicks", "silver/clicks/b is not sorted by user.id")
	s.until("table optimize "+s.table("silver/clicks/a"), "does not sort")
}

func TestAdviceAboutSortColumns(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.br.Topic("clicks", 2)
	s.br.Put(broker.Rec("clicks", 0, "", `{"customer":1,"user":{"id":2}}`))
	s.page([]string{"sluice", "connector", "create", "clicks", "topics=clicks", "cdc.format=append", "silver.sort.by=custmer desc"})
	s.awaitRows("silver/clicks", 1)
	s.until("connector notices clicks", "customer desc")
	s.run(0, "connector notices clicks", "without a rebuild", "!table rebuild")

	s.run(1, "connector put clicks --patch silver.sort.by=user.id", "only by a rebuild")
	s.run(0, "connector put clicks --patch silver.sort.by=user.id silver.columns.types=user.id:long", "only with sluice table rebuild")
}
