package events

import (
	"fmt"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/notice"
)

// noteLeaks raises a notice if the store runs with a model that does not protect its personal data.
func (d *Decoder) noteLeaks() {
	var repair []string
	for _, leak := range d.model.Leaks() {
		repair = append(repair, "# "+ModelKey+", "+leak.String())
	}

	if len(repair) > 0 {
		d.notices.Raise(notice.Notice{
			Kind:           "personal-data-unprotected",
			EndsWithConfig: true,
			Text:           "The model stores personal data in places that an erasure does not reach.",
			Repair:         strings.Join(repair, "\n"),
		})
	}
}

// maxUnknown limits the notices of one decoder about event types.
const maxUnknown = 20

const kindUnknown = "event-type-unknown"

// clearKnown ends the notices about event types that the model has.
func (d *Decoder) clearKnown() {
	notice.ClearIf(d.notices, kindUnknown, func(k notice.Key) bool {
		aggregateType, eventType, _ := strings.Cut(k.Subject, "/")
		return d.model.Knows(aggregateType, eventType)
	})
}

// noteUnknown raises a notice for the type of an event that the model does not have.
func (d *Decoder) noteUnknown(topic string, e *eventmodel.Event) {
	name := eventmodel.Key(e.AggregateType, e.Type)
	if d.unknown[name] || len(d.unknown) >= maxUnknown {
		return
	}

	d.unknown[name] = true
	d.notices.Raise(notice.Notice{
		Kind:     kindUnknown,
		Table:    topic,
		Subject:  name,
		Standing: true,
		Text: fmt.Sprintf("The event store contains events %s of %s that the model does not define, so they have no effect on the state that "+
			"commands and read models see.", e.Type, e.AggregateType),
		Repair: fmt.Sprintf("# in %s, with the set that these events need, if any:\n%q: {events: {%q: }}", ModelKey, e.AggregateType, e.Type),
	})
}

const (
	kindGap = "event-value-missing"
	// maxGaps limits the notices of one decoder about gaps.
	maxGaps = 50
)

type gapKey struct{ table, event, column string }

// gapSuffix ends the subjects of the notices about a read model. It changes when that is rebuilt, which finds the remaining gaps again.
func (d *Decoder) gapSuffix(table string) string { return fmt.Sprintf("@%.8s", d.model.Hash(table)) }

// clearGaps ends the notices about the gaps of other models.
func (d *Decoder) clearGaps() {
	notice.ClearIf(d.notices, kindGap, func(k notice.Key) bool {
		table, _, _ := strings.Cut(k.Subject, "/")
		return !strings.HasSuffix(k.Subject, d.gapSuffix(table))
	})
}

// noteGap raises a notice for the first event of a type in which an expression fails.
func (d *Decoder) noteGap(rec *connectors.Record, e *eventmodel.Event, gap eventmodel.Gap) {
	if d.gaps[gapKey{gap.Table, e.Type, gap.Column}] || len(d.gaps) >= maxGaps {
		return
	}
	d.gaps[gapKey{gap.Table, strings.Clone(e.Type), gap.Column}] = true

	missing := "rows"
	if gap.Column != "" {
		missing = "values of column " + gap.Column
	}
	text := fmt.Sprintf("Read model %s is missing %s, because `%s` cannot be computed from some stored events %s, such as the one at "+
		"offset %d of %s-%d.", gap.Table, missing, gap.Expression, e.Type, rec.Offset, rec.Topic, rec.Partition)
	if gap.Table == e.AggregateType {
		text += " An aggregate that has lost a value through a change of the model rejects commands."
	}

	d.notices.Raise(notice.Notice{
		Kind:     kindGap,
		Table:    rec.Topic,
		Subject:  gap.Table + "/" + e.Type + "/" + gap.Column + d.gapSuffix(gap.Table),
		Standing: true,
		Text:     text,
		Repair: "# put the former " + ModelKey + " back, or read both forms of the event: has(data.new) ? data.new : data.old\n" +
			"# only for a new column, which old events have no value for: ?'column': data.?field",
	})
}
