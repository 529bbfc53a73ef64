package sql

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAJoinHasTheSameRowsWhicheverInputItHolds(t *testing.T) {
	t.Parallel()

	// The smaller input is held. Rows without partners make the other one larger.
	padding := strings.Repeat("\n9 | 0", 200)
	for held, more := range map[string][2]string{"first": {"", padding}, "second": {padding, ""}} {
		lake := Lake{Bucket: mem.New("lake")}
		makeTable(t, lake.Bucket, "a", "k long, n long", "1 | 1\n1 | 20\n1 | 300\n2 | 4000\n- | 50000"+more[0])
		makeTable(t, lake.Bucket, "b", "k long, m long", "1 | 300\n1 | 1\n3 | 7\n- | 8"+more[1])

		const partners = "(SELECT m FROM b WHERE a.k = b.k"
		cases := map[string]string{
			"SELECT sum(n) FROM a WHERE EXISTS " + partners + ")":                "321",
			"SELECT sum(n) FROM a WHERE NOT EXISTS " + partners + ")":            "54000",
			"SELECT sum(n) FROM a WHERE EXISTS " + partners + " AND n < m)":      "21",
			"SELECT sum(n) FROM a WHERE n = 4000 OR EXISTS " + partners + ")":    "4321",
			"SELECT sum(v) FROM (SELECT " + partners + " AND n < m) v FROM a) t": "600",
			"SELECT " + partners + ") FROM a":                                    "refused: has more than one row",
			"SELECT sum(n), sum(m) FROM a LEFT JOIN b USING (k)":                 "54642 903",
			"SELECT sum(n), sum(m) FROM a FULL JOIN b USING (k)":                 "54642 918",
		}

		expectAnswers(t, lake, "", cases)
		for query := range cases {
			plan := expect.Must(answer(lake, "EXPLAIN "+query, Options{}))
			expect.Contains(t, strings.Join(plan, "\n"), "holds the "+held+" input", query)
		}
	}
}
