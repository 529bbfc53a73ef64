package cli

import (
	"regexp"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
)

func TestFixOfAStructChangesOnlyItsMembers(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"bronze.enabled=true", "bronze.enabled=false silver.path=silver/${table}"} {
		t.Run(strings.Fields(settings)[0], func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.br.Topic("calls", 2)
			s.run(0, "connector create calls topics=calls cdc.format=append silver.json.nested=struct commit.interval.ms=50 "+settings)

			for i, value := range []string{
				`{"size":1,"status":200,"hops":[{"ms":5}],"ports":[80]}`,
				`{"size":2,"status":"-"}`,
				`{"size":3,"hops":[{"ms":"slow"}],"ports":["any"]}`,
			} {
				s.br.Put(broker.Rec("calls", int32(i%2), "", `{"http":`+value+`}`))
				s.awaitRows("silver/calls", i+1)
			}

			notices := s.awaitNotice("calls", "Values of http.hops.ms, http.ports, http.status do not fit")
			s.follow(strings.ReplaceAll(regexp.MustCompile(`sluice table rebuild .*`).FindString(notices), "'", ""))
			s.awaitHealthy("calls")

			const query = "SELECT http.size + 1 AS n, http.status, http.hops[1].ms, http.ports[1] AS port FROM silver.calls ORDER BY n"
			const want = "n,status,ms,port\n2,200,5,80\n3,-,,\n4,,slow,any\n"
			if got := s.page([]string{"sluice", "sql", "-o", "csv", query}); got != want {
				t.Errorf("the table has\n%s\nwant\n%s", got, want)
			}
		})
	}
}
