package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/silver"
)

func TestOnlyReadersOfBronzeGetTheHistoryOfARowWhoseTopicWasRemoved(t *testing.T) {
	t.Parallel()

	p := &people{br: broker.Start(t)}
	p.br.Topic("db", 2)
	p.br.Topic("other", 1)
	p.br.Put(p.event("c", 1, "", "Ann"))
	n := startNode(t, p.br.Servers(), nil)
	n.createSink("shop", "db,other")
	n.answers(allNames, "Ann")

	// The context grants no right to read bronze.
	askAsReaderOfSilver := func() error {
		_, err := n.why(t.Context(), n.o.Settings.LakeURL, "silver/db", silver.Question{Key: map[string]string{"id": "1"}})
		return err
	}
	expect.NoError(t, askAsReaderOfSilver())

	n.call("PATCH", "/connectors/shop/config", object("topics", "other"), http.StatusOK)
	proc.Eventually(t, time.Minute, "a reader of silver is refused", func() (bool, string) {
		answer := fmt.Sprint(askAsReaderOfSilver())
		return strings.Contains(answer, "no longer written by the connector shop"), answer
	})
	n.call("GET", "/sluice/v1/tables/silver%2Fdb/why?key=id%3D1", "", http.StatusOK)
}
