// Package advice has what messages say about missing events. The usual fixes do not work for those: an appended table stores an event that
// is sent again a second time, and without bronze a rebuild has nothing but the table's own rows. Only Kafka or a backup has them.
package advice

import (
	"maps"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/progress"
)

// Fetches describes the commands of Refetch.
const Fetches = "The suggested fix reads all records that Kafka still has, and adds those that the table lacks, without storing any twice."

// Backup says which rows of a table Refetch cannot bring back, and what is left for them.
func Backup(s *delta.Snapshot) string {
	text := "Rows whose records Kafka has deleted are lost, unless you restore a copy that `sluice backup` has made (docs/backup.md)."
	if admin.HasImportedRows(s) {
		text += " The same goes for rows from before Sluice continued this table, which are never fetched. The old writer's files have them."
	}
	return text
}

// IsOnlyCopy reports whether a silver table has been written without bronze, so that a rebuild cannot restore its rows. s may be nil.
func IsOnlyCopy(s *delta.Snapshot) bool {
	return s != nil && s.Metadata.Configuration[table.PropBronze] == "false"
}

// Refetch returns the commands that fetch the records which an appended table lacks.
func Refetch(connector string, s *delta.Snapshot) string {
	topics := slices.Sorted(maps.Keys(progress.Of(s, "").Appended()))
	return RefetchTopics(connector, topics, admin.HasImportedRows(s))
}

// RefetchTopics is like Refetch for the tables of some topics. isContinued means that a table has continued that of another writer.
func RefetchTopics(connector string, topics []string, isContinued bool) string {
	// A reset would also rebuild the tables of the sink's other topics, and auto.offset.reset may keep it from going back far enough.
	move := []string{"sluice", "connector", "offsets", "set", connector}
	for _, topic := range topics {
		move = append(move, topic+"=1970-01-01")
	}
	if isContinued || len(topics) == 0 { // Only a reset goes back exactly to the offsets at which the other writer has stopped.
		move = []string{"sluice", "connector", "offsets", "reset", connector}
	}

	return notice.Command("sluice", "connector", "stop", connector) + " && " + notice.Command(move...) + " && " +
		notice.Command("sluice", "connector", "resume", connector)
}
