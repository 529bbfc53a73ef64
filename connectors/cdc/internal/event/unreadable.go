package event

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/internal/notice/phrase"
)

// signature is how the values in a binary format begin, and what makes them readable.
type signature struct{ prefix, cause, fix string }

const (
	uncompress = "have the producer send it uncompressed and set compression.type instead, which Sluice reads"
	sendUTF8   = "have the producer send UTF-8"
)

var signatures = []signature{
	{"\x1f\x8b", "compressed with gzip", uncompress},
	{"\x78\x01", "compressed with zlib", uncompress},
	{"\x78\x5e", "compressed with zlib", uncompress},
	{"\x78\x9c", "compressed with zlib", uncompress},
	{"\x78\xda", "compressed with zlib", uncompress},
	{"\x28\xb5\x2f\xfd", "compressed with zstd", uncompress},
	{"\x04\x22\x4d\x18", "compressed with LZ4", uncompress},
	{"\x82SNAPPY", "compressed with Snappy", uncompress},
	{"\xff\x06\x00\x00sNaPpY", "compressed with Snappy", uncompress},
	{"BZh", "compressed with bzip2", uncompress},
	{"\xfd7zXZ", "compressed with xz", uncompress},
	{"PK\x03\x04", "compressed with ZIP", uncompress},
	{"Obj\x01", "an Avro file", "have the producer send single Avro records, and set value.converter=AvroConverter"},
	{"\xac\xed\x00", "a serialized Java object", "have the producer send JSON"},
}

// keepBytes ends the advice for a value that no converter decodes.
const keepBytes = ". If all values of this connector are like that, you can store their bytes, where masks and exclusions cannot reach " +
	"their fields: set cdc.format=append and value.converter=ByteArrayConverter"

// Explain returns the error for a record that a decoder has refused with err. If the value is not UTF-8 text, the error says what it is
// and how to read it. Otherwise it is err.
func Explain(rec *connectors.Record, err error) error {
	if poison, ok := connectors.IsPoison(err); !ok || poison.Class != connectors.ClassMalformed {
		return err
	}

	value := js.Text(rec.Value)
	isUTF8 := utf8.ValidString(value)
	isBinary := strings.ContainsFunc(value, func(r rune) bool { return r < ' ' && !unicode.IsSpace(r) })
	for _, s := range signatures {
		if (isBinary || !isUTF8) && strings.HasPrefix(value, s.prefix) {
			return connectors.Poison(connectors.ClassMalformed, "the value is %s: %s"+keepBytes, s.cause, s.fix)
		}
	}

	if framed := missingConverter(rec); framed != nil {
		return framed
	}

	switch {
	case isUTF8 && (!isBinary || strings.HasPrefix(value, "{")):
		return err
	case strings.HasPrefix(value, `{"schema":{"sluice.schema":`): // A converter has made this text, and must stay.
		return connectors.Poison(connectors.ClassMalformed, "a string in the value is not valid UTF-8: "+sendUTF8+", or declare it as bytes")
	}

	return connectors.Poison(connectors.ClassMalformed, "the value is binary data, or text that is not valid UTF-8. For Avro or Protobuf, "+
		"set value.converter (AvroConverter or ProtobufConverter) and value.converter.schema.file. For Latin-1 text, set "+
		"value.converter=StringConverter and value.converter.converter.encoding=ISO-8859-1. For other text, "+sendUTF8+keepBytes)
}

// missingConverter returns the error for a value that was written for a schema registry, or nil if it does not look like one.
func missingConverter(rec *connectors.Record) error {
	const glueFrameBytes = 18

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
	case hasHeader("__value_schema_id"), len(value) > 0 && value[0] <= 1:
		converter, registry = "io.confluent.connect.avro.AvroConverter", "schema.registry.url"
	case len(value) >= glueFrameBytes && value[0] == 3:
		converter, registry = "AWSKafkaAvroConverter", "region"
	default:
		return nil
	}

	return connectors.Poison(connectors.ClassMalformed, "the value "+phrase.Framed+": set value.converter (%s) and "+
		"value.converter.%s", converter, registry)
}
