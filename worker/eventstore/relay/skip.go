package relay

import (
	"fmt"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/redact"
)

// identity is the same for all records of one row. It is zero if the row has no id.
type identity struct{ aggregate, of, id string }

// routedAs returns the identity of a message of the router that cannot be decoded.
func routedAs(rec *connectors.Record) identity {
	id, _ := rec.Header("id")
	return identity{of: string(rec.Key), id: string(id)}
}

// badRow is the error for a row that cannot become an event.
type badRow struct {
	identity
	offset int64
	cause  error
	way    string // how the row can become an event; empty if it cannot
}

// Error implements error.
func (b *badRow) Error() string { return b.cause.Error() }

const setConverters = "if the topic has another format, set value.converter and key.converter of the event store to the converters that " +
	"Debezium uses"

func (r *relay) position(offset int64) config.OutboxRow {
	return config.OutboxRow{Topic: r.Topic, Partition: r.Partition, Offset: offset}
}

// stopsAt returns the error with which Run ends at a row.
func (r *relay) stopsAt(bad *badRow) error {
	way := ""
	if redact.Text(bad.cause) != bad.cause.Error() {
		way = " See the node's log for details."
	}
	if bad.way != "" {
		way += " To store it: " + bad.way + "."
	}
	return fmt.Errorf("%w: offset %d of %s-%d: %w. The rows before it are stored.%s To skip this row: %s", ErrRow, bad.offset, r.Topic,
		r.Partition, bad.cause, way, notice.Command("sluice", "connector", "skip", r.Store, r.position(bad.offset).String()))
}

// skips reports whether the operator wants a row to be left out, and leaves a trace if so.
func (r *relay) skips(bad *badRow) bool {
	at := r.position(bad.offset)
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.skipped[bad.identity] {
		return true
	}
	if !slices.Contains(r.Skip, at) {
		return false
	}
	if bad.id != "" {
		r.skipped[bad.identity] = true
	}

	r.Logger.Warn("skipped a row of the outbox", "row", at.String(), "id", bad.id, "reason", bad.cause)
	r.tell("outbox-row-skipped", at.String(), 1, fmt.Sprintf("The outbox row %s was skipped because it is listed in %s, so the event store "+
		"contains no event for it. If you need the event, append it with sluice events append.", at, config.OutboxSkip))
	return true
}

// lost reports that Kafka has deleted the records in [from, to) before they were read.
func (r *relay) lost(from, to int64) {
	r.Logger.Warn("outbox rows were deleted from Kafka before they became events: retain the topic for longer than the event store may be "+
		"stopped",
		"topic", r.Topic, "partition", r.Partition, "from", from, "to", to-1)
	r.tell("outbox-rows-lost", r.position(from).String(), to-from, fmt.Sprintf("Kafka has deleted the offsets %d to %d of %s-%d before they "+
		"became events, so the topic's retention.ms is too short. If the outbox table still has the rows, take a Debezium snapshot of it to "+
		"append the missing events.", from, to-1, r.Topic, r.Partition))
}

// tell raises a notice about the past, which only the operator can end.
func (r *relay) tell(kind, subject string, count int64, text string) {
	r.Notices.Raise(notice.Notice{
		Kind:    kind,
		Table:   r.Topic,
		Subject: subject,
		Count:   count,
		Text:    text,
		Repair:  notice.Command("sluice", "connector", "notices", r.Store, "--dismiss", kind),
	})
}
