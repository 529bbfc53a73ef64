package smt

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
)

// format.append.metadata adds parts of a record to its row. A rebuild from a table's own rows has no records, but each row still shows the
// topic, partition, offset and time of its record. So those can become columns later, while the key and the headers cannot.

const metadataKey = "format.append.metadata"

// storedParts has the parts of a record that every row shows, with the types of their columns.
var storedParts = map[props.MetadataPart]schema.Kind{
	props.MetadataTimestamp: schema.Timestamp,
	props.MetadataTopic:     schema.String,
	props.MetadataPartition: schema.Integer,
	props.MetadataOffset:    schema.Long,
}

// metadataBeyond returns the columns of format.append.metadata that r has and another TransformConfig lacks.
//
// A TransformConfig has the properties with which rows are written, so comparing the old one with the new one gives the added or removed
// columns.
func (r TransformConfig) metadataBeyond(other TransformConfig) []props.MetadataColumn {
	own, _ := props.ParseMetadata(r.Metadata) // Validation has accepted both.
	others, _ := props.ParseMetadata(other.Metadata)
	return slices.DeleteFunc(own, func(c props.MetadataColumn) bool { return slices.Contains(others, c) })
}

// metadataMissingInputs returns the new columns of format.append.metadata that only the records could fill.
func (r TransformConfig) metadataMissingInputs(now TransformConfig) (all []MissingInput) {
	for _, c := range now.metadataBeyond(r) {
		if _, isStored := storedParts[c.Part]; !isStored {
			all = append(all, MissingInput{Text: "lack the column " + c.Name + " of " + metadataKey})
		}
	}
	return all
}

// withMetadata returns the row of a change with those new columns of format.append.metadata that can be filled.
func (s *Stored) withMetadata(change *connectors.Change) connectors.Row {
	r := change.After
	if len(s.metadata) == 0 {
		return r
	}

	// The extended list of columns is built once, and shared by all rows that had the same columns.
	shape := s.extended.get(r.Shape, nil, func() *connectors.Shape {
		shape := copyShape(r.Shape)
		for _, c := range s.metadata {
			if t := schema.Of(storedParts[c.Part]); shape.Index(c.Name) < 0 {
				put(shape, c.Name, t)
				declare(shape, c.Name, connectors.Declaration{Type: t})
			}
		}
		return shape
	})

	out := connectors.NewRow(shape, make([]connectors.Value, len(shape.Names)), r.Rescued())
	copy(out.Values, r.Values)
	for _, c := range s.metadata {
		if at := shape.Index(c.Name); out.Values[at].State != connectors.Present {
			out.Values[at] = partOf(change.Record, c.Part)
		}
	}
	return out
}

// partOf returns one of the storedParts of a record. A row that no record has brought has a negative offset.
func partOf(r *connectors.Record, part props.MetadataPart) connectors.Value {
	switch {
	case r.Offset < 0:
	case part == props.MetadataTopic:
		return connectors.Text(r.Topic)
	case part == props.MetadataPartition:
		return connectors.Int(schema.Integer, int64(r.Partition))
	case part == props.MetadataOffset:
		// Stored offsets include a base that rises when the topic is recreated. The column shows Kafka's own offset, without it.
		return connectors.Int(schema.Long, r.Offset-lakeformat.GenerationFloor(r.Offset))
	case r.TimestampMs >= 0:
		return connectors.Int(schema.Timestamp, r.TimestampMs*1000)
	}

	return connectors.NullValue()
}
