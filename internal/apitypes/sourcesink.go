package apitypes

import "regexp"

// This file defines the sink that keeps the tables of a source in the lake. The console and `sluice mirror` both create it.

// AllSourceTables follows the topic prefix in the sink's topics.regex.
const AllSourceTables = `\..+\..+`

// SourceSinkName returns the name of a source's sink.
func SourceSinkName(source string) string { return source + "-lake" }

// SourceSinkPresets returns the properties that are the same for all sources, apart from the class.
func SourceSinkPresets() map[string]string {
	return map[string]string{
		"cdc.format":                        "debezium",
		"silver.snapshot.sweep.max.percent": "100", // a source's snapshots have no filter
	}
}

// SourceSinkConfig returns the configuration of the sink for the source with a name and a topic.prefix.
func SourceSinkConfig(source, topicPrefix string) map[string]string {
	config := SourceSinkPresets()
	config["name"] = SourceSinkName(source)
	config["connector.class"] = "LakehouseSink"
	config["topics.regex"] = regexp.QuoteMeta(topicPrefix) + AllSourceTables
	config["transactions.source"] = source
	return config
}
