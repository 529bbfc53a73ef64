package node

import (
	"fmt"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
)

func TestIntegersAsIDsOfDocumentsSortAsNumbers(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	b.Topic("docs", 1)
	for i, id := range []string{"10", "9", `{"$numberLong": "100"}`, `"u-1"`} {
		source := fmt.Sprintf(`{"connector":"mongodb","name":"shop","db":"app","collection":"docs","ts_ms":1000,"ord":%d}`, i)
		document := fmt.Sprintf(`{"_id": %s, "n": %d}`, id, i)
		b.Put(broker.Rec("docs", 0, fmt.Sprintf(`{"id":%q}`, id), fmt.Sprintf(`{"after":%q,"source":%s,"op":"c"}`, document, source)))
	}

	n := startNode(t, b.Servers(), nil)
	n.createSink("docs", "docs")
	n.answers("SELECT _id FROM docs ORDER BY _id", `[{"_id":"9"},{"_id":"10"},{"_id":"100"},{"_id":"u-1"}]`)
	n.answers("SELECT n FROM docs WHERE _id = 100", `[{"n":2}]`)
	n.answers("SELECT n FROM docs WHERE _id = '9'", `[{"n":1}]`)
	n.answers("SELECT n FROM docs WHERE _id = 'u-1'", `[{"n":3}]`)
	n.answers("SELECT n FROM docs WHERE _id LIKE 'u%'", `[{"n":3}]`)
}
