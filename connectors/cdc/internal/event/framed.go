package event

import (
	"bytes"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
)

// MissingConverter returns the error for a value that was written for a schema registry, or nil if it does not look like one. It is meant
// for values that could not be decoded.
func MissingConverter(rec *connectors.Record) error {
	const frameBytes, glueFrameBytes = 5, 18

	value := rec.Value
	hasHeader := func(prefix string) bool {
		return slices.ContainsFunc(rec.Headers, func(h connectors.Header) bool { return strings.HasPrefix(h.Key, prefix) })
	}

	var converter, registry string
	switch {
	case bytes.HasPrefix(value, []byte("{")): // A converter has read it, and the headers have stayed.
		return nil
	case hasHeader("apicurio.value."):
		converter, registry = "io.apicurio.registry.utils.converter.AvroConverter", "apicurio.registry.url"
	case hasHeader("__value_schema_id"), len(value) >= frameBytes && value[0] <= 1:
		converter, registry = "io.confluent.connect.avro.AvroConverter", "schema.registry.url"
	case len(value) >= glueFrameBytes && value[0] == 3:
		converter, registry = "AWSKafkaAvroConverter", "region"
	default:
		return nil
	}

	return connectors.Poison(connectors.ClassMalformed, "the value was framed for a schema registry: set value.converter (%s) and "+
		"value.converter.%s", converter, registry)
}
