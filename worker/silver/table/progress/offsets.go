package progress

import (
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

// The merged version of a bronze table may expire. The merged offsets are therefore stored too, under progress keys of their own. Their
// names have no slash after the path, so that they are never taken for the progress of a partition in bronze.
const (
	offsetMark  = lakeformat.ProgressOffset  // <key>#offset:<topic>:<partition>
	passedMark  = lakeformat.ProgressPassed  // <key>#passed:<topic>:<partition>
	offsetsMark = lakeformat.ProgressOffsets // <key>#offsets
)

// OffsetKey returns the progress key whose value is an offset below which all records of a partition are merged. The offset includes the
// base of the topic's generation.
func OffsetKey(bronze, topic string, partition int32) string {
	return bronze + offsetMark + topic + ":" + strconv.Itoa(int(partition))
}

// PassedKey returns the name under which one of many tables stores an OffsetKey of its task. That moves only when the table gets changes,
// so it does not show what the table lacks. ok is false for other progress keys.
func PassedKey(offsetKey string) (key string, ok bool) {
	bronze, partition, ok := strings.Cut(offsetKey, offsetMark)
	return bronze + passedMark + partition, ok
}

// OffsetsVersionKey returns the progress key whose value is the version of bronze that the stored offsets describe. It is behind the merged
// version if an earlier release has merged since. The offsets are then only lower bounds.
func OffsetsVersionKey(bronze string) string { return bronze + offsetsMark }

// Offsets returns the offsets below which all records of a topic are merged, by partition.
func (p *Progress) Offsets(bronze, topic string) map[int32]int64 {
	offsets := map[int32]int64{}
	prefix := bronze + offsetMark + topic + ":"
	for key, offset := range p.Merged {
		number, ok := strings.CutPrefix(key, prefix)
		if !ok {
			continue
		}
		if partition, err := strconv.ParseInt(number, 10, 32); err == nil {
			offsets[int32(partition)] = offset
		}
	}

	return offsets
}

// HasBegun reports whether anything of a bronze table is merged, be it only a part of its first backlog.
func (p *Progress) HasBegun(bronze string) bool {
	return p.At(bronze) >= 0 || p.At(CountedKey(bronze)) > 0
}

// CountedKey returns the progress key that counts the rows which were read from the backlogs of a bronze table.
func CountedKey(bronze string) string { return bronze + lakeformat.ProgressCounted }

// OffsetsCurrent reports whether the stored offsets describe the merged version of a bronze table.
func (p *Progress) OffsetsCurrent(bronze string) bool {
	return p.At(OffsetsVersionKey(bronze)) >= p.At(bronze)
}

// takeOffsets adopts the offsets that another table has stored for the same bronze table.
func (p *Progress) takeOffsets(from *Progress, bronze string) {
	for key, v := range from.Merged {
		if strings.HasPrefix(key, bronze+offsetMark) || strings.HasPrefix(key, bronze+passedMark) || key == OffsetsVersionKey(bronze) {
			p.Merged[key] = max(v, p.At(key))
		}
	}
}

// OfTask returns the progress that a task with many tables has stored in the bronze table s. All of its tables have merged at least that
// much. template is their path, with its variables. The result cannot be committed.
func OfTask(s *delta.Snapshot, connector, template string) *Progress {
	p := New(connector)
	app := p.prefix() + "silver/" + template
	if lap, ok := s.Txn(app + lapMark); ok {
		app += lapMark + strconv.FormatInt(lap, 10)
	}

	for t := range s.Txns() {
		way, ok := strings.CutPrefix(t.AppID, app)
		if ok && (way == "" || way[0] == '#') {
			p.Merged[s.Table().Path()+way] = t.Version
		}
	}

	return p
}
