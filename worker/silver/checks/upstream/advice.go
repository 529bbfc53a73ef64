package upstream

import (
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
)

// SnapshotAdvice returns the lines of a repair that make Debezium send a table again. The table is named as in Debezium's signals.
func SnapshotAdvice(sink *config.Sink, table string) string {
	if sink.Debezium.Signals() {
		return notice.Command("sluice", "source", "snapshot", sink.Name, table)
	}

	return fmt.Sprintf("# Send Debezium an execute-snapshot signal, through its signal table or its signal topic, with this data:\n"+
		`# {"type": "blocking", "data-collections": [%q]}`, table)
}
