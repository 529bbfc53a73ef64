package source

import (
	"context"
	"errors"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/kafka"
)

// absence says why a table that was captured no longer is. Its values are stored.
type absence string

const (
	absentDropped    absence = "" // the database no longer has it
	absentDeselected absence = "deselected"
	absentSkipped    absence = "skipped"
)

// gap returns why the topic of a table that is captured again lacks changes.
func (a absence) gap() string {
	switch a {
	case absentDeselected:
		return "it was temporarily excluded"
	case absentSkipped:
		return "it was temporarily skipped"
	default:
		return "it was created again"
	}
}

// describe returns the reason for the status of a table, and the first sentence of its notice. connector is that of the database's dialect.
func (a absence) describe(connector, name string) (reason, sentence string) {
	subject := "table " + name
	if connector == "mongodb" {
		subject = "collection " + name
	}
	if a == absentDeselected {
		return "the include and exclude lists no longer select it",
			subject + " is no longer selected by the include and exclude lists, so its changes are not read"
	}

	sentence = subject + " was dropped or renamed in the database"
	if connector == "postgresql" {
		sentence += ", or has become a partition of another table"
	}
	return "it was dropped or renamed", sentence
}

// markAbsent records that a table is not captured. Its state is kept, since the lake still has its rows.
func (r *session) markAbsent(t *table) {
	why := absentDropped
	if r.skipped[t.id] != nil {
		why = absentSkipped
	} else if r.isDeselected(t.id) {
		why = absentDeselected
	}

	if t.Gone && t.Absence == why {
		return
	}
	r.endCopy(t)
	t.Gone = true
	t.Absence = why
	t.Stale = ""
	t.Suspect = suspicion{}
}

// isDeselected reports whether the lists leave a table out, by its own name or that of a parent.
func (r *session) isDeselected(id capture.TableID) bool {
	_, isExcluded := r.excluded[id]
	return isExcluded || !r.Options.Wants(id)
}

// forgetUnread forgets the tables that have left the selection before anything of them was sent. Only the topic can tell, since the
// changes of a table are sent while it waits for its copy. A table counts as read if Kafka does not answer.
func (r *session) forgetUnread(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	for id, t := range r.tables {
		if t.Unsent && len(t.excludedOrigins()) > 0 { // reconcile forgets it, after its record as an excluded table has got the origins
			continue
		}
		mayBeUnread := t.Copy != "" || t.Absence == absentSkipped
		if mayBeUnread && !r.Options.Wants(id) && r.neverWritten(ctx, t.Topic) {
			r.forgetTable(id)
		}
	}
}

func (r *session) forgetTable(id capture.TableID) {
	r.endCopy(r.tables[id])
	delete(r.tables, id)
}

// neverWritten reports whether a topic has certainly never had a record.
func (r *session) neverWritten(ctx context.Context, topic string) bool {
	if r.direct != nil {
		written, known := r.direct.written[topic]
		return known && !written
	}

	partitions, err := r.Kafka.AllOffsets(ctx, topic)
	for _, offsets := range partitions {
		if offsets.End > 0 {
			return false
		}
	}

	return err == nil || errors.Is(err, kafka.ErrUnknownTopic)
}
