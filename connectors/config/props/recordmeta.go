package props

import (
	"fmt"
	"slices"
	"strings"
)

// This file parses format.append.metadata, which turns the metadata of Kafka records into columns.

// MetadataPart is a part of the metadata of a record.
type MetadataPart string

// The parts, as the property names them.
const (
	MetadataKey       MetadataPart = "key"
	MetadataHeader    MetadataPart = "header"
	MetadataTimestamp MetadataPart = "timestamp"
	MetadataTopic     MetadataPart = "topic"
	MetadataPartition MetadataPart = "partition"
	MetadataOffset    MetadataPart = "offset"
	// MetadataType is the full name of the schema that the event was written with.
	MetadataType MetadataPart = "type"
	// MetadataIndex is the position of the event in a record that has several.
	MetadataIndex MetadataPart = "index"
)

// MetadataColumn is one entry of the property.
type MetadataColumn struct {
	Name string
	Part MetadataPart
	// Header is the name of the header if Part is Header.
	Header string
}

// ParseMetadata parses entries such as key, type:event_type and header.trace-id:trace, which are separated by commas.
func ParseMetadata(text string) (columns []MetadataColumn, err error) {
	for entry := range strings.SplitSeq(text, ",") {
		entry = strings.TrimSpace(entry)
		if entry == "" {
			continue
		}

		column, err := parseEntry(entry)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(columns, func(other MetadataColumn) bool { return strings.EqualFold(other.Name, column.Name) }) {
			return nil, fmt.Errorf("column %s is listed twice", column.Name)
		}
		columns = append(columns, column)
	}

	return columns, nil
}

func parseEntry(entry string) (MetadataColumn, error) {
	part, name := entry, ""
	if before, after, ok := strings.CutLast(entry, ":"); ok {
		part = strings.TrimSpace(before)
		name = strings.TrimSpace(after)
		if name == "" {
			return MetadataColumn{}, fmt.Errorf("%s has no column after the colon", entry)
		}
	}

	column := MetadataColumn{Name: name, Part: MetadataPart(part)}
	if header, ok := strings.CutPrefix(part, "header."); ok && header != "" {
		column.Part = MetadataHeader
		column.Header = header
	} else if !slices.Contains([]MetadataPart{MetadataKey, MetadataTimestamp, MetadataTopic, MetadataPartition, MetadataOffset, MetadataType,
		MetadataIndex}, column.Part) {
		return MetadataColumn{}, fmt.Errorf("%s is unknown; use key, header.NAME, timestamp, topic, partition, offset, type or index, and "+
			"add :COLUMN to name the column", part)
	}

	if name == "" {
		column.Name = defaultName(part)
	}
	return column, nil
}

var separators = strings.NewReplacer(".", "_", "-", "_")

func defaultName(part string) string { return "_kafka_" + separators.Replace(part) }

// HeaderPrefix begins each result of HeaderColumn.
const HeaderPrefix = "_kafka_header_"

// HeaderColumn returns the default name of the column for a header.
func HeaderColumn(header string) string { return HeaderPrefix + separators.Replace(header) }

// MetadataHasKey reports whether a valid value of the property lists the key of the record.
func MetadataHasKey(text string) bool {
	columns, _ := ParseMetadata(text)
	return slices.ContainsFunc(columns, func(c MetadataColumn) bool { return c.Part == MetadataKey })
}
