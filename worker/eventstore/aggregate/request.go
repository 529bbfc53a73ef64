package aggregate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
	"uuid"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/worker/eventstore/aggregate/snapshotstore"
	"sluice.io/sluice/worker/privacy/eventkeys"
)

// This file has the caller's side of a request. The loop that decides on it is in partition.go.

// request is a request that waits for the loop.
type request struct {
	ctx context.Context
	*ask.Request
	command eventmodel.Command
	found   *found            // what was looked up for it
	parts   []*request        // of a request that is several
	tried   bool              // it was in a batch whose outcome is unknown
	did     snapshotstore.Did // what the log has shown of it since then
	// digest is that of the whole request, and nil unless its client has sent a key. claim is the id of that key for the aggregate.
	digest   []byte
	claim    eventmodel.CommandID
	recalled *snapshotstore.Set // in which its receipts were looked up
	claimed  bool               // there was one
	gone     bool               // it was answered; the loop's
	stage    atomic.Int32
	reply    chan reply
}

// Stages of a request. If a waiting request is given up, nothing was written.
const (
	waits int32 = iota
	begun
	given
)

func (r *request) begin() bool {
	return r.stage.CompareAndSwap(waits, begun) || r.stage.Load() == begun
}

// reply is the answer of the loop. The caller reads the events itself.
type reply struct {
	aggregate
	set         *snapshotstore.Set // belongs to the aggregate
	events      []eventmodel.Event // that were written now
	first, upto int64              // versions of events to read, from first up to, but not including, upto
	parts       []reply            // to a request that is several
	repeated    bool
	find        bool // the caller must look up the aggregate first
	recall      bool // the caller must look up the receipts of the request first
	fault       error
}

// undecided returns the error for a request that the loop will not decide any more. It says that nothing was written,
// unless the request was in a batch before.
func (r *request) undecided(fault error) error {
	if r.tried {
		return doubt()
	}
	return fault
}

func doubt() error {
	return ask.Faultf(ask.Doubt, "it is not yet known whether the events were written: send the request again with the same Idempotency-Key")
}

func (p *Partition) moved() error {
	return ask.Faultf(ask.Unavailable, "partition %d of event store %s is moving to another node; nothing was written: send the request again",
		p.o.Partition, p.o.Store)
}

func (p *Partition) misplaced(q *ask.Request) error {
	return ask.Faultf(ask.Unavailable, "%s %s does not belong in partition %d of event store %s according to the configuration on "+
		"the node that owns the partition; nothing was written: send the request again", q.Type, q.ID, p.o.Partition, p.o.Store)
}

func (p *Partition) full() error {
	return ask.Faultf(ask.Unavailable, "%d requests are already waiting for partition %d of event store %s; nothing was written: send the "+
		"request again later",
		queueLength, p.o.Partition, p.o.Store)
}

// Do has the owner decide on a request. The error is an *ask.Fault, or one of reading the broker.
func (p *Partition) Do(ctx context.Context, q *ask.Request) (*ask.Answer, error) {
	q.Tidy()
	r, err := p.request(ctx, q, cmp.Or(q.Key, uuid.New().String()))
	if err != nil {
		return nil, err
	}
	r.identify()

	for {
		a, err := p.decided(ctx, r)
		if err != nil {
			return nil, err
		}
		if !a.find && !a.recall {
			return p.answer(ctx, r, a)
		}

		r, err = p.again(ctx, r, a)
		if err != nil {
			return nil, err
		}
	}
}

// again sends a request once more, with what the loop lacks about its aggregates.
func (p *Partition) again(ctx context.Context, r *request, a reply) (*request, error) {
	next := &request{
		ctx:     ctx,
		Request: r.Request,
		command: r.command,
		tried:   r.tried,
		did:     r.did,
		digest:  r.digest,
		claim:   r.claim,
		reply:   make(chan reply, 1),
	}

	for i, one := range r.parts {
		one.tried = r.tried // they were in the same batch
		part, err := p.again(ctx, one, a.parts[i])
		if err != nil {
			return nil, err
		}
		next.parts = append(next.parts, part)
	}

	if len(r.parts) > 0 {
		return next, nil
	}
	err := p.recall(ctx, next, a.set)
	if err == nil && a.find {
		next.found, err = p.findFor(ctx, r, a)
	}

	if err != nil {
		p.lost(a.set, err)
		fault := ask.Faultf(ask.Unavailable, "the saved state of %s %s cannot be read, and nothing was written: %v", r.Type, r.ID, err)
		fault.Lasting = errors.Is(err, eventkeys.ErrMissing)
		return nil, r.undecided(fault)
	}

	return next, nil
}

// decided sends a request to the loop and waits for the answer.
func (p *Partition) decided(ctx context.Context, r *request) (reply, error) {
	if no := p.lacks.Load(); no != nil && r.Writes() {
		return reply{}, r.undecided(no)
	}
	if no := p.cutOff.Load(); no != nil {
		return reply{}, r.undecided(no)
	}
	if p.left.Load() > farBehind {
		return reply{}, r.undecided(ask.Faultf(ask.Unavailable, "partition %d of event store %s is %s; nothing was written: send the request "+
			"again later", p.o.Partition, p.o.Store, p.reads()))
	}
	if err := p.log.Obstacle(); err != nil {
		return reply{}, r.undecided(ask.Faultf(ask.Unavailable, "event store %s cannot use Kafka, and nothing was written: %v", p.o.Store, err))
	}

	select {
	case p.queue <- r:
	case <-p.ended:
		return reply{}, r.undecided(p.moved())
	default:
		return reply{}, r.undecided(p.full())
	}

	select {
	case a := <-r.reply:
		return a, nil
	case <-ctx.Done():
		if r.Writes() && !r.stage.CompareAndSwap(waits, given) {
			return reply{}, doubt()
		}
		late := ask.Faultf(ask.Unavailable, "partition %d of event store %s did not answer in time; nothing was written", p.o.Partition,
			p.o.Store)
		if err := p.log.Obstacle(); err != nil {
			late.Text += ": " + err.Error()
		}
		return reply{}, r.undecided(late)
	case <-p.ended:
		select {
		case a := <-r.reply:
			return a, nil
		default:
			return reply{}, r.undecided(p.moved()) // the loop never took it
		}
	}
}

// request prepares a request for the loop, as far as that needs no state.
func (p *Partition) request(ctx context.Context, q *ask.Request, key string) (*request, error) {
	r := &request{ctx: ctx, Request: q, reply: make(chan reply, 1)}
	r.command = eventmodel.Command{
		Name:     q.Command,
		Data:     q.Data,
		Metadata: q.Metadata,
		ID:       eventmodel.NewCommandID(q.Type, q.ID, key),
		Forgets:  q.Forgets,
	}

	if p.o.Place != nil && q.Writes() && len(q.Together) == 0 { // the sender may have another configuration
		at, err := p.o.Place(q.Type, q.ID)
		if err != nil {
			return nil, p.misplaced(q)
		}
		if at != p.o.Partition {
			return nil, p.misplaced(q)
		}
	}

	if q.Command != "" {
		r.command.Now = time.Now()
		if err := p.o.Model.Check(q.Type, &r.command); err != nil {
			return nil, refused(err)
		}
	}

	for i, one := range q.Together {
		part, err := p.request(ctx, one, fmt.Sprintf("%s/%d", key, i))
		if err == nil && (!one.Writes() || len(one.Together) > 0) {
			err = ask.Faultf(ask.Invalid, "it has neither a command nor events")
		}
		if err != nil {
			return nil, ofPart(i, one, err)
		}
		r.parts = append(r.parts, part)
	}

	return r, nil
}

// refused returns the error for a refusal by the model.
func refused(err error) error {
	var no *eventmodel.Refused
	if !errors.As(err, &no) {
		return err
	}

	reason := map[eventmodel.Reason]ask.Reason{
		eventmodel.Unknown: ask.Unknown,
		eventmodel.Invalid: ask.Invalid,
		eventmodel.Rule:    ask.Rule,
	}[no.Reason]
	return &ask.Fault{Reason: reason, Text: no.Text}
}
