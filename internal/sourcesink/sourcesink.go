// Package sourcesink defines the sink that keeps the tables of a source in the lake. The console and `sluice mirror` both create it.
package sourcesink

import "regexp"

// AllTables follows the topic prefix in the sink's topics.regex.
const AllTables = `\..+\..+`

// Name returns the name of a source's sink.
func Name(source string) string { return source + "-lake" }

// Presets returns the properties that are the same for all sources, apart from the class.
func Presets() map[string]string {
	return map[string]string{
		"cdc.format":                        "debezium",
		"silver.snapshot.sweep.max.percent": "100", // a source's snapshots have no filter
	}
}

// Config returns the configuration of the sink for the source with a name and a topic.prefix.
func Config(source, topicPrefix string) map[string]string {
	config := Presets()
	config["name"] = Name(source)
	config["connector.class"] = "LakehouseSink"
	config["topics.regex"] = regexp.QuoteMeta(topicPrefix) + AllTables
	config["transactions.source"] = source
	return config
}
