package config

import (
	"maps"
	"slices"
	"strings"
)

// s3SinkClass is Confluent's S3 sink. It writes files and no tables, so its configuration cannot run as it is.
const s3SinkClass = "io.confluent.connect.s3.S3SinkConnector"

// s3Replacements has what replaces the properties of the S3 sink. Each entry's names are separated by spaces.
var s3Replacements = []struct{ names, replacement string }{
	{"s3.bucket.name", "lake.url=s3://BUCKET"},
	{"s3.region", "region=REGION in lake.url, as in s3://BUCKET?region=eu-central-1"},
	{"store.url", "endpoint=URL in lake.url"},
	{"s3.path.style.access.enabled", "path_style=true in lake.url"},
	{"topics.dir", "silver.path=DIRECTORY/${topic}"},
	{"aws.access.key.id aws.secret.access.key", "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment of the nodes"},
	{"s3.credentials.provider.class", "the AWS identity of the nodes"},
	{"s3.ssea.name s3.sse.kms.key.id", "the default encryption of the bucket"},
	{"format.class", "cdc.format=append, which always writes Parquet"},
	{"parquet.codec s3.compression.type avro.codec", "table.properties=delta.parquet.compression.codec=CODEC"},
	{"flush.size", "commit.max.bytes, which counts bytes instead of records"},
	{"rotate.interval.ms rotate.schedule.interval.ms", "commit.interval.ms"},
	{"partitioner.class", "silver.partition.by"},
	{"partition.field.name", "silver.partition.by=FIELD"},
	{"path.format partition.duration.ms", "silver.partition.by=day(FIELD), or year, month or hour"},
	{"timestamp.field", "the FIELD in silver.partition.by=day(FIELD)"},
	{"timestamp.extractor", "silver.partition.by=day(FIELD), or day(_kafka_timestamp) with format.append.metadata=timestamp"},
	{"schema.compatibility", "schema.evolution"},
	{"store.kafka.keys keys.format.class", "format.append.metadata=key"},
	{"store.kafka.headers headers.format.class", "format.append.metadata=header.NAME"},
}

// s3Replacement returns what replaces a property of the S3 sink, or "".
func s3Replacement(key string) string {
	for _, entry := range s3Replacements {
		if slices.Contains(strings.Fields(entry.names), key) {
			return entry.replacement
		}
	}
	return ""
}

// S3SinkAdvice returns how to turn a configuration of Confluent's S3 sink into one of a LakehouseSink, or "" for any other class. It
// quotes no values, since they may be secrets.
func (r *Registry) S3SinkAdvice(props map[string]*string) string {
	class := props["connector.class"]
	if class == nil || !slices.Contains([]string{s3SinkClass, "S3SinkConnector", "S3_SINK"}, strings.TrimSpace(*class)) {
		return ""
	}

	lines := []string{"Sluice writes tables instead of the files of Confluent's S3 sink: set connector.class=" + LakehouseClass +
		" and cdc.format=append, and replace these properties:"}
	sink := r.Connector(LakehouseClass)
	// A property stays if Kafka Connect defines it for all connectors, or if LakehouseSink has it too.
	defined := slices.Concat(r.framework(sink, Defaults{}), sink.keys(Defaults{}))

	var needless []string
	for _, key := range slices.Sorted(maps.Keys(props)) {
		staysValid := defined.find(key) != nil || hasAnyPrefix(key, "transforms.", "predicates.") || strings.Contains(key, ".converter.") ||
			strings.Contains(key, ".override.")
		if replacement := s3Replacement(key); replacement != "" {
			lines = append(lines, "  "+key+": "+replacement)
		} else if !staysValid {
			needless = append(needless, key)
		}
	}

	if len(needless) > 0 {
		lines = append(lines, "Remove these, which have no replacement: "+strings.Join(needless, ", ")+".")
	}
	return strings.Join(append(lines, "The other properties keep their meaning."), "\n")
}
