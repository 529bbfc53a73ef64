package props

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/spelling"
)

// This file parses the connector property table.properties, and applies it to the configuration of a Delta table.
//
// A table records which of its properties come from the connector. Only those are removed when the connector stops setting them, so the
// ones that other engines have set stay.

// propManaged lists the names of the properties that the connector has set, separated by commas.
const propManaged = lakeformat.PropManaged

// DefaultCodec is the compression that a new table records in its properties. A table without that property has Snappy, as in Delta.
const DefaultCodec = "zstd"

// DefaultFormat is the version of Parquet that a new silver or gold table records. It allows only the encodings that every engine reads.
// A table without that property is older, and keeps all encodings.
const DefaultFormat = "1.0.0"

const propFormat = "delta.parquet.format.version"

// honored has the properties of Delta that a connector may set. Each has a function that returns the value in its usual spelling, or else
// the values that are allowed.
var honored = map[string]func(value string) (spelled, allowed string){
	"delta.parquet.compression.codec":     oneOf("snappy", "zstd", "gzip", "lz4_raw", "uncompressed"),
	propFormat:                            oneOf(DefaultFormat, "2.12.0"),
	"delta.checkpoint.writeStatsAsStruct": oneOf("true", "false"),
	"delta.dataSkippingStatsColumns":      func(value string) (string, string) { return value, "" },
	"delta.dataSkippingNumIndexedCols": func(value string) (string, string) {
		n, err := strconv.ParseInt(value, 10, 32)
		if err != nil || n < -1 {
			return "", "a number of columns, or -1 for all"
		}
		return strconv.FormatInt(n, 10), ""
	},
}

func oneOf(values ...string) func(string) (string, string) {
	return func(value string) (string, string) {
		value = strings.ToLower(value)
		if slices.Contains(values, value) {
			return value, ""
		}
		return "", "one of " + strings.Join(values, ", ")
	}
}

// refused has the reasons why a connector may not set other well-known properties.
var refused = map[string]string{
	"compression":                           "it would have no effect; use delta.parquet.compression.codec",
	"parquet.compression":                   "it would have no effect; use delta.parquet.compression.codec",
	"delta.appendOnly":                      "Sluice must update and delete rows",
	"delta.setTransactionRetentionDuration": "it lets writers discard the progress that Sluice records, so rows would be duplicated",
	"delta.enableRowTracking":               "Sluice cannot keep the IDs of rows that it updates",
	"delta.checkpointInterval":              "Sluice decides when to write checkpoints, and would ignore it",
	"delta.enableChangeDataFeed":            "use silver.change.data.feed, or gold.change.data.feed for a gold table",
	"delta.enableDeletionVectors":           "use silver.merge.mode; a gold table always has deletion vectors",
	"delta.columnMapping.mode":              "use silver.compatibility=full; a gold table has no column mapping",
	"delta.enableTypeWidening":              "use silver.compatibility=full; a gold table has no type widening",
	"delta.deletedFileRetentionDuration":    "use versions.retention.ms",
	"delta.logRetentionDuration":            "use versions.retention.ms",
}

var validName = regexp.MustCompile(`^[^\s,=]+$`)

// ParseTableProperties parses name=value pairs that are separated by commas. A part without = continues the previous value, so that a value
// can be a list. The error gives the reason for a property that Sluice cannot honor.
func ParseTableProperties(text string) (map[string]string, error) {
	var pairs []string
	for part := range strings.SplitSeq(text, ",") {
		switch {
		case strings.TrimSpace(part) == "":
		case strings.Contains(part, "=") || len(pairs) == 0:
			pairs = append(pairs, part)
		default:
			pairs[len(pairs)-1] += "," + part
		}
	}

	props := map[string]string{}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if !validName.MatchString(name) || value == "" {
			return nil, fmt.Errorf("%q is not name=value, as in delta.parquet.compression.codec=zstd", strings.TrimSpace(pair))
		}
		if _, twice := props[name]; twice {
			return nil, fmt.Errorf("%s is listed twice", name)
		}

		value, err := check(name, value)
		if err != nil {
			return nil, err
		}
		props[name] = value
	}

	return props, nil
}

// check returns the value of a property in its usual spelling, or the reason why it is refused.
func check(name, value string) (string, error) {
	if spell := honored[name]; spell != nil {
		spelled, allowed := spell(value)
		if allowed != "" {
			return "", fmt.Errorf("%s is %q, but it must be %s", name, value, allowed)
		}
		return spelled, nil
	}

	if reason := refused[name]; reason != "" {
		return "", fmt.Errorf("%s cannot be set here: %s", name, reason)
	}
	names := slices.Sorted(maps.Keys(honored))
	for _, variant := range []string{name, "delta." + name} {
		if meant := spelling.Nearest(variant, names, 2); meant != "" {
			return "", fmt.Errorf("%s would have no effect: did you mean %s?", name, meant)
		}
	}

	switch lower := strings.ToLower(name); {
	case strings.HasPrefix(lower, lakeformat.PropertyPrefix):
		return "", fmt.Errorf("%s cannot be set, because names that begin with sluice. are reserved: choose another name", name)
	case strings.HasPrefix(lower, "delta."):
		return "", fmt.Errorf("%s cannot be set, because Sluice would not honor it; of Delta's properties, it accepts %s", name,
			strings.Join(names, ", "))
	}
	return value, nil
}

var plainColumn = regexp.MustCompile(`^\w+$`)

// AddColumns returns a comma-separated list of columns with those of names that it lacks.
func AddColumns(list string, names []string) string {
	var listed []string
	for name := range strings.SplitSeq(list, ",") {
		listed = append(listed, strings.Trim(name, " `"))
	}

	for _, name := range names {
		switch {
		case slices.Contains(listed, name):
		case plainColumn.MatchString(name):
			list += "," + name
		default:
			list += ",`" + strings.ReplaceAll(name, "`", "``") + "`"
		}
	}

	return list
}

// IsManaged reports whether the connector has set a property in the configuration of a table.
func IsManaged(conf map[string]string, name string) bool { return slices.Contains(managed(conf), name) }

func managed(conf map[string]string) []string {
	return strings.FieldsFunc(conf[propManaged], func(r rune) bool { return r == ',' })
}

// ApplyTableProperties returns the configuration of a table with the connector's properties, and reports whether it differs. It does not
// change conf.
func ApplyTableProperties(conf, props map[string]string) (next map[string]string, changed bool) {
	if len(props) == 0 && conf[propManaged] == "" {
		return conf, false
	}
	next = map[string]string{}
	maps.Copy(next, conf)

	for _, name := range append(managed(conf), propManaged) {
		delete(next, name)
	}
	resetFormat(next, conf)

	maps.Copy(next, props)
	if len(props) > 0 {
		next[propManaged] = strings.Join(slices.Sorted(maps.Keys(props)), ",")
	}
	return next, !maps.Equal(next, conf)
}

// InheritTableProperties copies the properties that shape a table's files from the table that it will replace, if they were not set by the
// connector.
func InheritTableProperties(conf, old map[string]string) {
	for name := range honored {
		if value, ok := old[name]; ok && !IsManaged(old, name) {
			conf[name] = value
		}
	}
	resetFormat(conf, old)
}

// resetFormat replaces a format that the connector has set with the default. Without the property, a table would get all encodings.
func resetFormat(conf, old map[string]string) {
	if IsManaged(old, propFormat) {
		conf[propFormat] = DefaultFormat
	}
}
