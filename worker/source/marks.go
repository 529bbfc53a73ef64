package source

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/class"
)

// longTransaction is how long a request for a mark waits for the end of a transaction. After that it gets one that is not whole, so that
// the sinks can read what has been sent.
const longTransaction = 250 * time.Millisecond

// markRequest asks the session for a mark. The answer has room for the result, so that the session never waits for the caller.
type markRequest struct {
	sink   string
	doubt  bool
	answer chan markResult
}

type markResult struct {
	mark barrier.Mark
	err  error
}

// marking is what a session knows for its marks.
type marking struct {
	// horizon is the commit that the session must reach before a mark can be whole, since the topics may have parts of earlier transactions
	// that somebody else has sent. It is valid if hasHorizon is set.
	horizon    uint64
	hasHorizon bool
	// withinSince is when the first change of the current transaction was sent.
	withinSince time.Time
	// conducted reports whether somebody has asked this session for a mark.
	conducted bool
}

// Mark returns the ends of the source's topics for a sink, if possible between two transactions. doubt means that a table has records
// beyond the last mark, so that somebody else must have written to its topic. The error is barrier.ErrFinished if there will be no more
// changes.
func (s *Source) Mark(ctx context.Context, sink string, doubt bool) (barrier.Mark, error) {
	req := markRequest{sink: sink, doubt: doubt, answer: make(chan markResult, 1)}
	select {
	case s.marks <- req:
	case <-ctx.Done():
		return barrier.Mark{}, ctx.Err()
	}

	select {
	case result := <-req.answer:
		return result.mark, result.err
	case <-ctx.Done():
		return barrier.Mark{}, ctx.Err()
	}
}

// Session returns the number that a barrier.Mark of the current session has.
func (s *Source) Session() int64 { return s.sessions.Load() }

// Sent returns a number that grows with each event that the source sends.
func (s *Source) Sent() int64 { return s.events.Load() }

// serveMark answers a request for a mark, if one is waiting and this is a good moment.
func (r *session) serveMark(ctx context.Context, now time.Time) error {
	if r.within && now.Sub(r.withinSince) < longTransaction {
		return nil
	}
	select {
	case req := <-r.marks:
		return r.answerMark(ctx, req)
	default:
		return nil
	}
}

func (r *session) answerMark(ctx context.Context, req markRequest) error {
	r.conducted = true
	m, err := timed(ctx, func(ctx context.Context) (barrier.Mark, error) { return r.mark(ctx, req) })
	req.answer <- markResult{m, err}
	if err != nil {
		return err
	}
	if r.direct != nil && r.unsaved && m.Whole && time.Since(r.checkpointed) >= r.spacing/2 {
		return r.checkpoint(ctx) // bronze commits for the mark in any case, so this is the cheapest moment
	}
	return nil
}

func (r *session) mark(ctx context.Context, req markRequest) (m barrier.Mark, err error) {
	m = barrier.Mark{
		Position: consistent.Position{Log: r.head.Log, Commit: r.reached, Text: r.log.Position().Text},
		Time:     time.Now().Add(-time.Duration(r.lagMs.Load()) * time.Millisecond).UTC(),
		LeftOut:  map[string]barrier.Omission{},
		Session:  r.sessions.Load(),
	}

	var topics []string
	for _, t := range r.tables {
		if why := t.omission(); why.Reason != "" {
			m.LeftOut[t.Topic] = why
		} else {
			topics = append(topics, t.Topic)
		}
	}

	if r.direct != nil {
		m.Ends, err = r.direct.pipe.Mark(req.sink, topics)
	} else {
		m.Ends, err = r.kafkaEnds(ctx, topics, req.doubt)
	}

	if err != nil {
		return m, err
	}
	for _, topic := range topics {
		if m.Ends[topic] == nil {
			m.LeftOut[topic] = barrier.Omission{Reason: barrier.NotRunning}
		}
	}

	if err := r.findHorizon(ctx); err != nil {
		return m, err
	}
	m.Whole = !r.within && !r.alteredSincePoll && r.reached >= r.horizon
	return m, nil
}

// omission returns why a table's topic does not have the table as the database had it. The Reason is empty if it does.
func (t *table) omission() barrier.Omission {
	switch {
	case t.Gone:
		return barrier.Omission{Reason: "the source no longer captures it", Lasting: true}
	case t.Copy != "" || t.unlisted || t.unpublished || !t.opened:
		return barrier.Omission{Reason: "it is being copied"}
	case t.Stale != "":
		return barrier.Omission{Reason: "it is stale, and no copy is scheduled", Lasting: true}
	case t.Suspect.Certain:
		return barrier.Omission{Reason: "it waits for the repair of rows that changed without events"}
	}

	return barrier.Omission{}
}

// endsWriter is a Writer that follows the ends of its partitions.
type endsWriter interface {
	Ends(ctx context.Context, topics []string) (ends map[string]map[int32]kafka.Offsets, asked bool, err error)
	ForgetEnds()
}

var _ endsWriter = (*kafka.Writer)(nil)

// kafkaEnds waits until the broker has all events, and returns the ends of some topics.
func (r *session) kafkaEnds(ctx context.Context, topics []string, doubt bool) (barrier.Ends, error) {
	w, ok := r.writer.(endsWriter)
	if !ok {
		return nil, errors.New("the writer does not know the ends of its topics")
	}
	if err := r.writer.Flush(ctx); err != nil {
		return nil, err
	}
	if doubt {
		w.ForgetEnds()
	}

	ends, asked, err := w.Ends(ctx, topics)
	if asked { // a former owner that was suspended can write to partitions until they are fenced
		r.hasHorizon = false
	}
	return ends, err
}

// findHorizon sets the horizon to the end of the database's log, unless there is one. Nobody can have sent a change from beyond that.
func (r *session) findHorizon(ctx context.Context) error {
	if r.hasHorizon {
		return nil
	}
	end, err := r.db.End(ctx)
	if err != nil {
		return fmt.Errorf("find the end of the database's log: %w", err)
	}

	r.horizon = end
	r.hasHorizon = true
	r.log.Expect(end)
	return nil
}

// serveLastMarks answers requests for marks until the sinks have a state with all that the session has sent.
func (r *session) serveLastMarks(ctx context.Context) error {
	if r.LastRound == nil {
		return nil
	}
	lastRound := func(ctx context.Context) error {
		r.LastRound(ctx)
		return nil
	}

	return class.Beside(ctx, lastRound, func(serving context.Context) error {
		for {
			select {
			case req := <-r.marks:
				if err := r.answerMark(ctx, req); err != nil {
					return err
				}
			case <-serving.Done():
				return nil
			}
		}
	})
}
