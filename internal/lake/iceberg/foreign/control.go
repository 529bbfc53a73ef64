package foreign

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/iceberg/avroread"
)

// The workers of Iceberg's sink commit their consumer group's offsets together with an event on the control topic, which lists the files
// that they have written. Only later does a coordinator add those files to the table, and record in the snapshot how far it has read that
// topic. In between, the group is ahead of the table.

// offsetsPrefix begins the entry of a summary whose name continues with the control topic, a dot and the group.
const offsetsPrefix = "kafka.connect.offsets."

// SinkCommits returns how far each sink that the table's history still shows had read its control topic at its last commit. The keys are
// the name of the topic, a dot, and the name of the group. Either may contain further dots.
func (t *Table) SinkCommits() (map[string]map[int32]int64, error) {
	commits := map[string]map[int32]int64{}
	s := t.Current()
	for range t.Snapshots { // This ends a cycle of parents.
		if s == nil {
			break
		}

		for name, text := range s.Summary {
			key, isOfSink := strings.CutPrefix(name, offsetsPrefix)
			if !isOfSink || commits[key] != nil {
				continue
			}

			next := map[int32]int64{}
			if err := json.Unmarshal([]byte(text), &next); err != nil {
				return nil, fmt.Errorf("read %s of snapshot %d: %w", name, s.ID, err)
			}
			commits[key] = next
		}

		s = t.snapshot(s.ParentID)
	}

	return commits, nil
}

// Written is a control event that lists files.
type Written struct {
	Group string
	// Table has the levels of the namespace and the name, joined by dots.
	Table string
	Rows  int64
}

// ParseControlEvent returns the files that an event of the control topic lists. Rows is 0 for other events. An event has two bytes of
// magic, a length of two bytes, an Avro schema, and a value. The names in camel case are those of Tabular's early releases.
func ParseControlEvent(value []byte) (Written, error) {
	const magic, headerSize = "\xc2\x01", 4
	if len(value) < headerSize || string(value[:2]) != magic {
		return Written{}, avroread.ErrDamaged
	}
	end := headerSize + int(binary.BigEndian.Uint16(value[2:]))
	if end > len(value) {
		return Written{}, avroread.ErrDamaged
	}

	var schema any
	if err := json.Unmarshal(value[headerSize:end], &schema); err != nil {
		return Written{}, avroread.ErrDamaged
	}
	event, err := newDecoder(schema, avroread.NewReader(value[end:])).next()
	if err != nil {
		return Written{}, err
	}

	payload := field[record](event, "payload")
	table := field[record](payload, "table_reference", "tableName")
	w := Written{Group: field[string](event, "group_id", "groupId")}
	for _, level := range field[[]any](table, "namespace") {
		w.Table += fmt.Sprint(level, ".")
	}
	w.Table += field[string](table, "name")

	files := slices.Concat(field[[]any](payload, "data_files", "dataFiles"), field[[]any](payload, "delete_files", "deleteFiles"))
	for _, item := range files {
		file, _ := item.(record)
		w.Rows += field[int64](file, "record_count")
	}
	return w, nil
}
