// Package recordmeta parses format.append.metadata, which turns the metadata of Kafka records into columns.
package recordmeta

import (
	"fmt"
	"slices"
	"strings"
)

// Part is a part of the metadata of a record.
type Part string

// The parts, as the property names them.
const (
	Key       Part = "key"
	Header    Part = "header"
	Timestamp Part = "timestamp"
	Topic     Part = "topic"
	Partition Part = "partition"
	Offset    Part = "offset"
	// Type is the full name of the schema that the event was written with.
	Type Part = "type"
	// Index is the position of the event in a record that has several.
	Index Part = "index"
)

// Column is one entry of the property.
type Column struct {
	Name string
	Part Part
	// Header is the name of the header if Part is Header.
	Header string
}

// Parse parses entries such as key, type:event_type and header.trace-id:trace, which are separated by commas.
func Parse(text string) (columns []Column, err error) {
	for entry := range strings.SplitSeq(text, ",") {
		entry = strings.TrimSpace(entry)
		if entry == "" {
			continue
		}

		column, err := parseEntry(entry)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(columns, func(other Column) bool { return strings.EqualFold(other.Name, column.Name) }) {
			return nil, fmt.Errorf("column %s is listed twice", column.Name)
		}
		columns = append(columns, column)
	}

	return columns, nil
}

func parseEntry(entry string) (Column, error) {
	part, name := entry, ""
	if colon := strings.LastIndexByte(entry, ':'); colon >= 0 {
		part = strings.TrimSpace(entry[:colon])
		name = strings.TrimSpace(entry[colon+1:])
		if name == "" {
			return Column{}, fmt.Errorf("%s has no column after the colon", entry)
		}
	}

	column := Column{Name: name, Part: Part(part)}
	if header, ok := strings.CutPrefix(part, "header."); ok && header != "" {
		column.Part = Header
		column.Header = header
	} else if !slices.Contains([]Part{Key, Timestamp, Topic, Partition, Offset, Type, Index}, column.Part) {
		return Column{}, fmt.Errorf("%s is unknown; use key, header.NAME, timestamp, topic, partition, offset, type or index, and "+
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

// HasKey reports whether a valid value of the property lists the key of the record.
func HasKey(text string) bool {
	columns, _ := Parse(text)
	return slices.ContainsFunc(columns, func(c Column) bool { return c.Part == Key })
}
