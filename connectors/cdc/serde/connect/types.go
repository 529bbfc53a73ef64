package connect

// Names of logical types of Kafka Connect and Debezium that the schema languages map to.
const (
	Decimal         = "org.apache.kafka.connect.data.Decimal"
	VariableDecimal = "io.debezium.data.VariableScaleDecimal"
	Date            = "org.apache.kafka.connect.data.Date"
	MilliTimestamp  = "org.apache.kafka.connect.data.Timestamp"
	MicroTimestamp  = "io.debezium.time.MicroTimestamp"
	NanoTimestamp   = "io.debezium.time.NanoTimestamp"
)

// Names of types that Avro or Protobuf have and Kafka Connect lacks. Each is that of an int64.
const (
	// MilliInstant, MicroInstant and NanoInstant count from 1970 in UTC. The timestamps above are local times.
	MilliInstant = "sluice.MilliInstant"
	MicroInstant = "sluice.MicroInstant"
	NanoInstant  = "sluice.NanoInstant"
	// Unsigned has 64 bits without sign.
	Unsigned = "sluice.Unsigned"
)

// Present is the value of a nested record or message without fields. Parquet cannot store an empty struct, so it gets a member that is
// always true. Fields that a later schema adds become further members.
const Present = `{"_present":true}`

// PresentFields returns the fields of the struct whose value is Present.
func PresentFields() []*Schema {
	return []*Schema{{Type: "boolean", Optional: true, Field: "_present"}}
}
