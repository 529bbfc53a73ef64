package tabletask

import (
	"context"
	"fmt"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver"
)

const (
	kindUnrouted = "records-unrouted"
	// unroutedInterval is how often the count of the notice rises at most, since the whole cluster agrees on each change.
	unroutedInterval = time.Minute
)

// unroutedRecords is the hook that counts the records that match no route of the Iceberg sink. Skipping them is often intended, so the
// notice is information.
type unroutedRecords struct {
	board notice.Board
	// unreported has the records that the notices do not count yet, by topic.
	unreported map[string]unrouted
	reportedAt time.Time
}

// unrouted is a number of records, and the place of the last one.
type unrouted struct {
	count int64
	last  connectors.Record
}

func newUnroutedRecords(board notice.Board) *unroutedRecords {
	return &unroutedRecords{board: notice.Or(board), unreported: map[string]unrouted{}}
}

func (u *unroutedRecords) afterMerge(_ context.Context, batches []silver.Batch) error {
	for _, b := range batches {
		// A record without a route arrives as a marker among the packed changes. The template has what similar changes share, such as their
		// kind and topic, so nothing needs to be unpacked.
		for ref := range b.Pack.Refs() {
			if c := ref.Template(); c.ControlKind == connectors.Unrouted {
				last := connectors.Record{Topic: c.Record.Topic, Partition: c.Record.Partition, Offset: ref.Offset()}
				u.unreported[last.Topic] = unrouted{count: u.unreported[last.Topic].count + 1, last: last}
			}
		}
	}

	u.reportIfDue()
	return nil
}

func (u *unroutedRecords) whenIdle(context.Context, []*silverTable) error {
	u.reportIfDue()
	return nil
}

func (u *unroutedRecords) reportIfDue() {
	if len(u.unreported) == 0 || time.Since(u.reportedAt) < unroutedInterval {
		return
	}

	for topic, records := range u.unreported {
		u.board.Raise(notice.Notice{
			Kind: kindUnrouted, Table: topic,
			Count:          records.count,
			Information:    true,
			EndsWithConfig: true,
			Text: fmt.Sprintf("Records of the topic %s are skipped, because their value in %s is missing or matches no route-regex (last seen "+
				"in the event %s). If a table should have them, correct its route and rebuild it.", topic, routeFieldKey, records.last.EventID()),
		})
	}

	clear(u.unreported)
	u.reportedAt = time.Now()
}
