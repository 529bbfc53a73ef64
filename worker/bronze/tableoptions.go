package bronze

import (
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

func (a *Appender) createOptions() delta.CreateOptions {
	if a.opts.Output != nil {
		return OffsetsTableOptions(a.opts.Topic)
	}
	return TableOptions(a.opts.Topic)
}

// PropPace marks tables created since the time when commits to object stores are spaced by their price. A connector
// whose tables lack it keeps its old pace.
const PropPace = lakeformat.PropPace

// TableOptions returns the options for creating the bronze table of a topic.
func TableOptions(topic string) delta.CreateOptions {
	return delta.CreateOptions{
		Schema: bronzeSchema,
		Name:   topic,
		Configuration: map[string]string{
			delta.PropAppendOnly:         "true",
			delta.PropCheckpointInterval: strconv.Itoa(tableio.CheckpointEvery),
			delta.PropCompressionCodec:   props.DefaultCodec,
			delta.PropStatsColumnNames:   strings.Join(statsColumns, ","),
			PropPace:                     "cost",
		},
		Description: "Raw change events of the Kafka topic " + topic + ", one row per record",
	}
}
