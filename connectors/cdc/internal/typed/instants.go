package typed

import "sluice.io/sluice/connectors/cdc/serde/connect"

// connectTimestamp is the name of Kafka Connect's own timestamp.
const connectTimestamp = "org.apache.kafka.connect.data.Timestamp"

// CompileWithInstants is like Compile, but takes Kafka Connect's timestamps for instants, as the Iceberg sink does. Compile takes them for
// local times, which is what Debezium sends under that name.
func CompileWithInstants(text string) (*Type, error) {
	n, err := parse(text)
	if err != nil {
		return nil, err
	}

	n.useInstants()
	left := maxNodes
	return compile(n, 0, &left)
}

func (n *node) useInstants() {
	if n == nil {
		return
	}
	if n.Name == connectTimestamp {
		n.Name = connect.MilliInstant
	}

	for i := range n.Fields {
		n.Fields[i].useInstants()
	}
	n.Items.useInstants()
	n.Keys.useInstants()
	n.Values.useInstants()
}
