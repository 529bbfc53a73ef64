package aggregate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/eventstore/aggregate/snapshotstore"
)

// answer builds the answer from the reply of the loop, and reads the events that belong to it.
func (p *Partition) answer(ctx context.Context, r *request, a reply) (*ask.Answer, error) {
	if len(a.parts) > 0 {
		return p.answerParts(ctx, r, a)
	}
	asOf := !r.Writes() && (!r.AsOf.IsZero() || r.AsOfVersion > 0)
	list := a.events

	if a.first < a.upto && !asOf {
		err := p.former(ctx, &a, func(e *eventmodel.Event) (bool, error) { list = append(list, *e); return true, nil })
		if isLost(err) && a.fault != nil {
			return nil, a.fault
		}
		if err != nil {
			return nil, err
		}
	}

	if no, ok := errors.AsType[*ask.Fault](a.fault); ok && no.Reason == ask.Version {
		list = r.written(list)
		if len(list) > 0 {
			a.fault, a.repeated = nil, true
		}
	}

	if a.fault != nil {
		return nil, a.fault
	}
	writes := r.Writes() || a.repeated // the question whether a handler's command was carried out gets that command's answer
	if writes && len(a.events) == 0 && len(list) > 0 {
		if err := p.same(r, &list[0]); err != nil {
			return nil, err
		}
	}

	out := &ask.Answer{
		Version:   a.Version,
		FirstAt:   a.FirstAt,
		LastAt:    a.LastAt,
		ErasedAt:  a.ErasedAt,
		Repeated:  a.repeated,
		Partition: p.o.Partition,
		Offset:    -1,
	}
	if a.Version > 0 {
		out.Offset = a.last
	}

	switch {
	case writes:
		if r.Erase && a.base+int64(len(a.at)) == a.Version {
			if err := p.former(ctx, &reply{aggregate: a.aggregate, set: a.set, first: 1, upto: a.Version + 1},
				func(e *eventmodel.Event) (bool, error) {
					if e.Plain {
						out.Plain++
					}
					return true, nil
				}); err != nil && !isLost(err) { // the erasure has succeeded
				return nil, err
			}
		}

		out.Events = list
		if n := len(list); n > 0 {
			out.Version = list[n-1].Version
		}
		return out, nil
	case r.Limit > 0:
		out.Events = list
		return out, nil
	case asOf:
		then, err := p.then(ctx, r, &a)
		if err != nil {
			return nil, err
		}
		a.Aggregate = then
		out.Version = then.Version
		out.FirstAt = then.FirstAt
		out.LastAt = then.LastAt
	}

	var err error
	out.State, err = stateOf(p.o.Model, &a.Aggregate)
	return out, err
}

// written returns those events that the request itself has written earlier.
func (r *request) written(list []eventmodel.Event) []eventmodel.Event {
	for i := range list {
		if list[i].ID != r.command.ID.EventID(i) {
			return list[:i]
		}
	}
	return list
}

// then returns the aggregate at an earlier version.
func (p *Partition) then(ctx context.Context, r *request, a *reply) (eventmodel.Aggregate, error) {
	was := eventmodel.Aggregate{Type: r.Type, ID: r.ID}
	err := p.former(ctx, a, func(e *eventmodel.Event) (more bool, err error) {
		if !r.AsOf.IsZero() && e.CreatedAt.After(r.AsOf) {
			return false, nil
		}
		was, err = p.o.Model.Evolve(was, e)
		return true, err
	})
	return was, err
}

// former reads the events that a reply refers to, until each returns false.
func (p *Partition) former(ctx context.Context, a *reply, each func(*eventmodel.Event) (more bool, err error)) error {
	done, err := turn(ctx, p.readers)
	if err != nil {
		return err
	}
	defer done()

	offsets, err := p.places(ctx, &a.aggregate, a.set, a.first, a.upto)
	if err != nil {
		p.lost(a.set, err)
		return ask.Faultf(ask.Unavailable, "the events of %s %s cannot be found: %v", a.Type, a.ID, err)
	}

	err = p.read(ctx, &a.aggregate, a.first, offsets, each)
	if start, is := deletedBefore(err); is {
		return ask.Faultf(ask.Lost, "Kafka has deleted the records of %s-%d before offset %d, and with them events of %s %s; %s",
			p.o.Topic, p.o.Partition, start, a.Type, a.ID, RestoreAdvice(p.o.Store))
	}

	p.lost(a.set, err)
	if err != nil && ctx.Err() == nil { // the node may be ending, or the broker: the next owner may read them
		return ask.Faultf(ask.Unavailable, "the events of %s %s cannot be read now: %v", a.Type, a.ID, err)
	}
	return err
}

// stateOf returns the columns of the read model, or nil if there is no row.
func stateOf(m *eventmodel.Model, a *eventmodel.Aggregate) (json.RawMessage, error) {
	if m == nil || !a.Exists() {
		return nil, nil
	}
	return json.Marshal(a.State())
}

// read returns the events of an aggregate at the given offsets, starting with a version, until each returns false.
func (p *Partition) read(ctx context.Context, a *aggregate, version int64, offsets []int64,
	each func(*eventmodel.Event) (more bool, err error)) error {
	enough := errors.New("enough")
	run := offsets // those that were not read yet
	err := p.past.ReadAt(ctx, offsets, func(records []connectors.Record) error {
		for i := range records {
			if len(run) == 0 || records[i].Offset < run[0] {
				continue
			}

			e, err := eventmodel.Decode(records[i].Value)
			if err == nil {
				if err := p.open(e); err != nil {
					return err
				}
			}
			if err == nil && (records[i].Offset != run[0] || e.Version != version || e.AggregateID != a.ID || e.AggregateType != a.Type) {
				err = redact.Errorf("event %d of %s is expected at offset %d", version, redact.Value(eventmodel.Key(a.Type, a.ID)), run[0])
			}
			if err != nil { // the snapshot has a wrong offset, or the log has changed; a caller that reads everything gets the error
				return fmt.Errorf("%w: %s-%d at offset %d: %w", snapshotstore.ErrDamaged, p.o.Topic, p.o.Partition, records[i].Offset, err)
			}

			run, version = run[1:], version+1
			header, _ := records[i].Header(eventmodel.HeaderAsked)
			e.Asked = bytes.Clone(header)
			if more, err := each(e); err != nil {
				return err
			} else if !more {
				return enough
			}
		}

		return nil
	})
	if errors.Is(err, enough) {
		return nil
	}

	if err == nil && len(run) > 0 {
		err = fmt.Errorf("%s-%d no longer has a record at offset %d, where event %d of %s was", p.o.Topic, p.o.Partition, run[0], version,
			eventmodel.Key(a.Type, a.ID))
	}
	return err
}

var _ [0]struct{} = [len(kafka.AtHeader) - len(eventmodel.HeaderAt)]struct{}{} // both name the same header
