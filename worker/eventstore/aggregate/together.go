package aggregate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
)

// together decides a request that consists of several, each on the state that the previous ones leave. If one is
// refused, all are undone. The events of an accepted request are in one batch, which the broker appends completely or
// not at all.
func (t *iteration) together(r *request) {
	s := t.p.state
	parts := make([]reply, len(r.parts))
	repeated := false
	find := false
	for i, one := range r.parts {
		if known := s.get(one.Type, one.ID, one.found); known != nil {
			parts[i].aggregate, find = *known, find || s.unsure(known, one)
		} else {
			parts[i], find = s.unknown(one), true
		}
	}

	if find {
		t.p.send(r, reply{parts: parts, find: true})
		return
	}

	for i, one := range r.parts {
		if t.keyed[one.command.ID] || t.keyed[one.claim] {
			t.again = append(t.again, r) // when that is written
			return
		}
		if did, ok := s.done(&parts[i].aggregate, one); ok {
			parts[i].first = did.First
			parts[i].upto = did.First + did.N
			repeated = true
		}
	}

	if repeated { // requests that resulted in no event are not remembered
		t.answer(r, reply{parts: parts, repeated: !r.tried})
		return
	}
	if i := slices.IndexFunc(r.parts, s.claimed); i >= 0 {
		t.answer(r, reply{fault: r.parts[i].reused()})
		return
	}

	records := len(t.records)
	writes := len(t.writes)
	bytes := t.bytes

	before := map[string]*eventmodel.Aggregate{}
	for i, one := range r.parts {
		key := eventmodel.Key(one.Type, one.ID)
		now, changed := t.after[key]
		if _, noted := before[key]; !noted {
			before[key] = nil
			if changed {
				before[key] = &now
			}
		}

		if !changed {
			now = parts[i].Aggregate
		}

		var err error
		switch {
		case !one.Fits(now.Version):
			err = one.misfit(now.Version)
		case s.full():
			err = t.p.crowded()
		default:
			parts[i].events, err = t.write(one, now, key, i)
			parts[i].Aggregate = now
		}

		if err == nil {
			continue
		}
		t.records = t.records[:records]
		t.writes = t.writes[:writes]
		t.bytes = bytes

		for key, was := range before {
			delete(t.after, key)
			if was != nil {
				t.after[key] = *was
			}
		}

		t.answer(r, reply{fault: ofPart(i, one.Request, err)})
		return
	}

	t.answer(r, reply{parts: parts})
}

// ofPart adds to an error which of several requests it is about. It drops the version, which would be ambiguous for
// several aggregates.
func ofPart(i int, q *ask.Request, err error) error {
	var no *ask.Fault
	if !errors.As(err, &no) {
		return err
	}

	what := q.Command
	if what == "" {
		what = "events"
	}
	text := fmt.Sprintf("number %d, %s of %s %s: %s", i+1, what, q.Type, q.ID, no.Text)
	return &ask.Fault{Reason: no.Reason, Lasting: no.Lasting, Text: text}
}

// answerParts builds the answer to a request that consists of several.
func (p *Partition) answerParts(ctx context.Context, r *request, a reply) (*ask.Answer, error) {
	out := &ask.Answer{Partition: p.o.Partition, Offset: -1, Repeated: a.repeated}
	for i, one := range r.parts {
		got, err := p.answer(ctx, one, a.parts[i])
		if err != nil {
			return nil, err
		}
		got.Repeated = a.repeated
		out.Together, out.Offset = append(out.Together, got), max(out.Offset, got.Offset)
	}

	return out, nil
}
