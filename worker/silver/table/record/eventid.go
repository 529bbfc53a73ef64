package record

import (
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
)

// ParseEventID is the inverse of connectors.Record.EventID.
func ParseEventID(id string) (topic string, partition int32, offset int64, ok bool) {
	i := strings.LastIndexByte(id, '-')
	k := strings.LastIndexByte(id[:max(i, 0)], '-')
	if k < 0 {
		return "", 0, 0, false
	}

	p, err := strconv.ParseInt(id[k+1:i], 10, 32)
	if err != nil {
		return "", 0, 0, false
	}
	offset, err = strconv.ParseInt(id[i+1:], 10, 64)
	return id[:k], int32(p), offset, err == nil
}

// eventIDs formats the IDs of records. Of consecutive ones, nine in ten differ from their predecessor only in the last digit.
type eventIDs struct {
	text      []byte
	topic     string
	partition int32
	offset    int64
}

// of returns the ID of a record, which is valid until the next call.
func (e *eventIDs) of(r *connectors.Record) []byte {
	follows := e.offset > 0 && r.Offset == e.offset+1 && r.Partition == e.partition && r.Topic == e.topic
	if follows && r.Offset%10 != 0 {
		e.text[len(e.text)-1]++
	} else {
		e.text = r.AppendEventID(e.text[:0])
		e.topic, e.partition = r.Topic, r.Partition
	}

	e.offset = r.Offset
	return e.text
}
