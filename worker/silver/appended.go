package silver

import (
	"maps"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/progress"
)

// WithoutBronze reports whether a table has been written with bronze.enabled=false, so that bronze may lack some of its rows.
func WithoutBronze(s *delta.Snapshot) bool {
	return advice.IsOnlyCopy(s)
}

// AppendedOffsets returns the offsets at which the partitions of an appended table continue, by topic. They include the bases of
// generations.
func AppendedOffsets(s *delta.Snapshot) map[string]map[int32]int64 {
	return progress.Of(s, "").Appended()
}

// markWithoutBronze returns some properties with the one that WithoutBronze reads, if the configuration calls for it and they lack it.
func (m *Merger) markWithoutBronze(properties map[string]string) (marked map[string]string, isNew bool) {
	if !m.Config.SkipsBronze() || properties[table.PropBronze] != "" {
		return properties, false
	}

	marked = maps.Clone(properties)
	marked[table.PropBronze] = "false"
	return marked, true
}

// countsLosses reports whether lost rows can only come back one by one from Kafka, and not by a rebuild.
func (m *Merger) countsLosses() bool { return m.Config.SkipsBronze() }

// IsOfOtherTopic is progress.Progress.IsOfOtherTopic for the loaded version.
func (m *Merger) IsOfOtherTopic(topic string, base, number int64) bool {
	return m.progress.IsOfOtherTopic(m.Config.BronzeTable(topic), topic, base, number)
}
