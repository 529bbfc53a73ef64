package record

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestConsecutiveRecordsGetTheirOwnIDs(t *testing.T) {
	t.Parallel()

	var ids eventIDs
	for id := range strings.FieldsSeq("a-0-0 a-0-1 a-0-2 a-0-8 a-0-9 a-0-10 a-0-11 a-1-12 b-1-13 b-1-14 b-1-14") {
		topic, partition, offset, _ := ParseEventID(id)
		expect.Equal(t, string(ids.of(&connectors.Record{Topic: topic, Partition: partition, Offset: offset})), id)
	}
}
