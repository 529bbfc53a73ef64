package aggregate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/eventstore/aggregate/snapshotstore"
	"sluice.io/sluice/worker/privacy/eventkeys"
)

// iteration is one pass of the loop: a batch of requests, each decided on the state that the previous ones leave.
type iteration struct {
	p       *Partition
	at      int64                           // the time of all records in ms, by which bronze recognises that they belong together
	after   map[string]eventmodel.Aggregate // of those that change
	keyed   map[eventmodel.CommandID]bool   // the ids and claims of the commands that are written
	records []connectors.Record
	bytes   int
	writes  []write
	made    map[string]eventkeys.Made // keys that must be durable before the records, by aggregate
	behind  bool                      // there may be events that this owner has not read
	answers []answer                  // to be sent once the state that they depend on is known to be current
	again   []*request
}

// write are the events of one request.
type write struct {
	after  eventmodel.Aggregate
	id     eventmodel.CommandID
	claim  eventmodel.CommandID // zero: it leaves no receipt
	from   int                  // in records
	n      int
	answer int
	part   int // part of the answer; -1: the answer has no parts
}

type answer struct {
	to *request
	reply
}

// serve decides a batch, appends the resulting events, and answers. It returns the requests that must be decided again,
// and an error if the partition must be taken over first.
func (p *Partition) serve(ctx context.Context, batch []*request) (again []*request, err error) {
	t := iteration{p: p, at: time.Now().UnixMilli(), after: map[string]eventmodel.Aggregate{}}
	for i, r := range batch {
		if r.ctx.Err() != nil || !r.begin() {
			p.send(r, reply{fault: r.ctx.Err()}) // nobody waits for it
			continue
		}
		if t.bytes > mostBytes {
			t.again = append(t.again, batch[i:]...)
			break
		}
		t.decide(r)
	}

	next := p.state.next
	if t.behind {
		err = p.current(ctx)
	}

	switch {
	case err != nil:
	case len(t.records) > 0:
		if err := t.keep(ctx); err != nil {
			return t.keyless(batch, err), nil
		}
		err = p.log.Append(ctx, next, t.records)
	case len(t.answers) > 0 && !t.behind:
		err = p.current(ctx)
	}

	if err != nil {
		batch = slices.DeleteFunc(batch, func(r *request) bool { return r.gone })
	}
	if errors.Is(err, kafka.ErrTooLarge) {
		return p.smaller(&t, batch), nil
	}

	if err != nil {
		for _, w := range t.writes {
			t.answers[w.answer].to.tried = true
			p.state.doubts[w.id] = snapshotstore.Did{}
		}
		return batch, err
	}

	for _, w := range t.writes {
		offsets := make([]int64, w.n)
		for i := range offsets {
			offsets[i] = next + int64(w.from+i)
		}
		p.state.note(w.after, w.id, offsets)
		to := &t.answers[w.answer].reply
		if w.part >= 0 {
			to = &to.parts[w.part]
		}

		a := p.state.all[eventmodel.Key(w.after.Type, w.after.ID)]
		if w.claim != (eventmodel.CommandID{}) {
			p.state.receive(a, w.claim)
		}
		to.aggregate = *a
	}

	p.state.next += int64(len(t.records))
	p.o.Wrote(int64(t.bytes))
	p.written.Add(int64(len(t.records)))
	p.most = min(2*p.most, mostRequests)
	p.tryBury(ctx)

	for _, a := range t.answers {
		if a.to.Erase && slices.Contains(p.state.erased, eventmodel.Key(a.to.Type, a.to.ID)) {
			a.to.tried = true
			p.held = append(p.held, a.to)
			continue
		}
		p.send(a.to, a.reply)
	}

	return t.again, nil
}

// send answers a request. A second answer, to a request that was given up and is decided again, is dropped.
func (p *Partition) send(r *request, a reply) {
	r.gone = true
	a.set = p.state.set
	p.state.settle(r)
	for i, part := range r.parts {
		p.state.settle(part)
		if i < len(a.parts) {
			a.parts[i].set = a.set
		}
	}

	select {
	case r.reply <- a:
	default:
	}
}

// smaller splits a batch that the broker refuses as too large, down to the single request that is too large.
func (p *Partition) smaller(t *iteration, batch []*request) []*request {
	if t.writes[0].answer != t.writes[len(t.writes)-1].answer {
		p.most = max(1, len(batch)/2)
		for _, r := range batch[p.most:] {
			select {
			case p.queue <- r:
			default:
				p.send(r, reply{fault: r.undecided(p.full())})
			}
		}
		return batch[:p.most]
	}

	large := t.answers[t.writes[0].answer].to
	p.send(large, reply{fault: ask.Faultf(ask.TooLarge,
		"the events of this request are %d bytes, more than the topic accepts in one batch (max.message.bytes)", t.bytes)})
	return slices.DeleteFunc(slices.Clone(batch), func(r *request) bool { return r == large })
}

func (t *iteration) answer(r *request, a reply) { t.answers = append(t.answers, answer{r, a}) }

// decide decides on one request.
func (t *iteration) decide(r *request) {
	if len(r.parts) > 0 {
		t.together(r)
		return
	}

	s := t.p.state
	key := eventmodel.Key(r.Type, r.ID)
	known := s.get(r.Type, r.ID, r.found)
	if known == nil {
		t.p.send(r, s.unknown(r)) // it has no events yet, so it does not wait for the others
		return
	}

	now, changed := t.after[key]
	if !changed {
		now = known.Aggregate
	}
	if did, ok := s.done(known, r); ok && (r.Writes() || r.digest != nil) {
		t.answer(r, reply{aggregate: *known, first: did.First, upto: did.First + did.N, repeated: !r.tried})
		return
	}
	if changed && (!r.Writes() || t.keyed[r.command.ID] || t.keyed[r.claim]) {
		t.again = append(t.again, r) // when that is written
		return
	}

	switch {
	case s.claimed(r):
		t.answer(r, reply{fault: r.reused()})
		return
	case s.unsure(known, r):
		t.p.send(r, reply{recall: true})
		return
	case r.ForCommand && now.Loss() != nil:
		t.answer(r, reply{fault: wrongState(&now)})
		return
	case !r.Writes():
		a := reply{aggregate: *known}
		switch {
		case r.Limit > 0:
			a.first = max(r.From, 1)
			a.upto = min(a.first+int64(r.Limit), known.Version+1)
		case r.AsOfVersion > 0:
			a.first, a.upto = 1, min(r.AsOfVersion, known.Version)+1
		case !r.AsOf.IsZero():
			a.first, a.upto = 1, known.Version+1
		}

		t.answer(r, a)
		return
	case !r.Fits(now.Version):
		a := reply{aggregate: *known, fault: r.misfit(now.Version)}
		if r.Again && *r.Expected >= 0 { // what follows the version may have been written by this very request, long ago
			a.first = *r.Expected + 1
			a.upto = min(a.first+max(int64(len(r.Events)), 100), known.Version+1)
		}
		t.answer(r, a)
		return
	case s.full():
		t.answer(r, reply{fault: t.p.crowded()})
		return
	}

	list, err := t.write(r, now, key, -1)
	if err != nil || len(list) == 0 {
		out := aggregate{Aggregate: now, last: known.last}
		if !changed {
			out = *known
		}
		t.answer(r, reply{aggregate: out, fault: err})
		return
	}

	t.answer(r, reply{events: list})
}

// misfit is the fault of a request that expects another version.
func (r *request) misfit(version int64) error {
	text := fmt.Sprintf("%s %s is at version %d, not %d", r.Type, r.ID, version, *r.Expected)
	switch {
	case version == 0:
		text = fmt.Sprintf("%s %s has no events yet", r.Type, r.ID)
	case *r.Expected == 0:
		text = fmt.Sprintf("%s %s already exists at version %d", r.Type, r.ID, version)
	}
	return &ask.Fault{Reason: ask.Version, Version: version, Text: text}
}

// wrongState is the fault of a command for an aggregate that has a loss.
func wrongState(a *eventmodel.Aggregate) error {
	fault := ask.Faultf(ask.Unavailable, "%s %s rejects commands, and nothing was written: %v; put the former events.model back, or make "+
		"the expression read both forms of the event", a.Type, a.ID, a.Loss())
	fault.Lasting = true
	return fault
}

func (p *Partition) crowded() error {
	return ask.Faultf(ask.Unavailable, "partition %d of event store %s is at its memory limit until earlier events are written to the lake; "+
		"nothing was written: send the request again later", p.o.Partition, p.o.Store)
}

// write decides on a request that may result in events. They belong to the next answer, and there to a part unless part
// is -1.
func (t *iteration) write(r *request, now eventmodel.Aggregate, key string, part int) ([]eventmodel.Event, error) {
	var list []eventmodel.Event
	var after eventmodel.Aggregate
	var err error
	if r.command.Now.IsZero() {
		r.command.Now = time.Now()
	}

	switch {
	case r.Command != "" && now.Loss() != nil:
		err = wrongState(&now)
	case r.Command != "":
		list, after, err = t.p.o.Model.Decide(now, &r.command)
	case len(r.Import) > 0:
		list, after, err = t.imported(r, now)
	case r.Erase:
		list, after, err = t.p.o.Model.Erase(now, &r.command, r.By)
	default:
		list, after, err = t.p.o.Model.Append(now, &r.command, r.Events)
	}

	if err != nil || len(list) == 0 {
		return nil, refused(err)
	}

	after.Seen = now.Seen.With(r.command.ID)
	seen := after.Seen.Encode()
	from := len(t.records)

	var sealed *eventmodel.Event
	for i := range list {
		kept, err := t.seal(&after, &list[i])
		if err != nil {
			t.records = t.records[:from]
			return nil, t.sealed(r, err)
		}
		if kept.Sealed != nil {
			sealed = kept
		}

		value, err := kept.Encode()
		if err != nil {
			t.records = t.records[:from]
			return nil, ask.Faultf(ask.Invalid, "%v", err)
		}

		t.bytes += len(value) + len(key) + len(seen) + 64
		t.records = append(t.records, connectors.Record{
			Key:         []byte(key),
			Value:       value,
			TimestampMs: t.at,
			Headers:     []connectors.Header{{Key: eventmodel.HeaderSeen, Value: seen}},
		})
	}

	if t.keyed == nil {
		t.keyed = map[eventmodel.CommandID]bool{}
	}

	if r.digest != nil {
		value, err := t.header(r, sealed)
		if err != nil {
			t.records = t.records[:from]
			return nil, t.sealed(r, err)
		}

		for i := from; i < len(t.records); i++ {
			t.records[i].Headers = append(t.records[i].Headers, connectors.Header{Key: eventmodel.HeaderAsked, Value: value})
			t.bytes += len(eventmodel.HeaderAsked) + len(value)
		}
		t.keyed[r.claim] = true
	}

	t.after[key], t.keyed[r.command.ID] = after, true
	t.writes = append(t.writes, write{after, r.command.ID, r.claim, from, len(list), len(t.answers), part})
	return list, nil
}
