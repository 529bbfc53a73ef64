package sink

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
)

func TestOneKeyThatIsNoIDStopsTheTombstonesOfItsTopicOnly(t *testing.T) {
	t.Parallel()
	for _, odd := range []string{"p", "q", "r"} {
		var log topicLog
		table := newMergedTable(t, icebergSink+upsertsByID)
		records := []connectors.Record{log.record("b", 0, "s", `{"id":"s"}`)}
		for _, id := range []string{"p", "q", "r"} {
			records = append(records, log.record("a", 0, strings.Replace(id, odd, "other", 1), `{"id":"`+id+`"}`))
		}

		table.merge(records...)
		table.merge(log.record("a", 0, "q", ""), log.record("b", 0, "s", ""))
		table.want("id", "p q r")
	}
}

func TestAllOmittedValuesOfAnOpenedEnvelopeStay(t *testing.T) {
	t.Parallel()
	for _, opener := range []string{debeziumSMT, unwrapSMT} {
		var log topicLog
		table := newMergedTable(t, icebergSink+upsertsByID+opener)
		table.merge(log.change("a", "t", "c", keyOf(1), "", `{"id":1,"a":"first","n":1,"b":"last"}`))
		table.merge(log.change("a", "t", "u", keyOf(1), "", fmt.Sprintf(`{"id":1,"a":%q,"n":2,"b":%[1]q}`, placeholder)))
		table.want("a,n,b", "first,2,last")
	}
}

func TestEachEventOfABatchGetsAllMembersAroundIt(t *testing.T) {
	t.Parallel()
	var log topicLog
	table := newMergedTable(t, "connector.class=LakehouseSink cdc.format=append format.append.split=batch")
	table.merge(
		log.record("a", 0, "", `{"a":1,"batch":[{"n":1},{"n":2,"b":9},{"a":8,"n":3}],"b":2,"c":3}`),
		log.record("a", 0, "", `{"c":4,"batch":[{"n":4}]}`),
		log.record("a", 0, "", `{"n":5}`),
	)
	table.want("n,a,b,c", "1,1,2,3 2,1,9,3 3,8,2,3 4,<nil>,<nil>,4 5,<nil>,<nil>,<nil>")
}
