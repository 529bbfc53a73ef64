package tabletask

import (
	"context"
	"fmt"
	"strings"
	"time"
	"uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/worker/deadletter"
)

// A record becomes a dead letter if the registry lacks its schema, as it does when a replica lags, or a migration copies the schemas after
// the records. This file asks the registry again, and requests the retry that the user would otherwise have to request.

// The pause between two probes is a tenth of the time since the last such letter, within these limits.
const minProbePause, maxProbePause = 5 * time.Second, 5 * time.Minute

// probeTimeout limits the time for which merges wait for the registry in one probe.
const probeTimeout = 2 * time.Second

// schemaProbe is what a task remembers between probes.
type schemaProbe struct {
	next time.Time
	// waiting is the number of letters that lacked their schemas in the last probe, and grown when that number last grew.
	waiting int64
	grown   time.Time
	// decoded has the letters that have caused a retry, or that one has decoded. Those that stay open nevertheless cause no further one.
	decoded deadletter.Set
}

// retryLateSchemas requests a retry of the open letters whose schemas the registry has got since.
func (s *letterStates) retryLateSchemas(ctx context.Context) error {
	p, now := &s.probe, time.Now()
	if s.retry != nil || now.Before(p.next) {
		return nil
	}

	waiting := s.index().Known(s.run.cfg.Name).OpenBecause(phrase.NotInRegistry).Of(s.run.env.Task.Topics...).Without(p.decoded)
	if waiting.Len() > p.waiting {
		p.grown = now
	}
	p.waiting = waiting.Len()
	p.next = now.Add(minProbePause)
	if p.waiting == 0 {
		return nil
	}

	p.next = now.Add(min(max(now.Sub(p.grown)/10, minProbePause), maxProbePause))
	decoded, err := s.probeSchemas(ctx, waiting)
	if err != nil {
		return err
	}
	if len(decoded) == 0 {
		return nil
	}

	table := s.run.env.Task.ID.Table
	_, err = s.index().Update(ctx, s.run.cfg.Name, func(l *deadletter.Letters, state *deadletter.State) error {
		retry := state.Retries[table]
		if retry.ID == "" || retry.Outcome != nil {
			retry = deadletter.Retry{ID: uuid.New().String()}
		}
		retry.Wanted = retry.Wanted.With(waiting.Of(decoded.Topics()...).Among(l.Open))
		state.Retries[table] = retry
		return nil
	})
	if err != nil {
		return err
	}

	p.decoded = p.decoded.With(decoded)
	s.run.env.Notices.Raise(deadletter.RetryNotice(s.run.cfg.Name, table))
	return nil
}

// probeSchemas decodes the first and the last of some letters in each topic, and returns those that have their schemas.
func (s *letterStates) probeSchemas(ctx context.Context, letters deadletter.Set) (deadletter.Set, error) {
	table, err := delta.Open(ctx, s.run.lake, deadletter.Path)
	if err != nil {
		return nil, fmt.Errorf("open the dead letters: %w", err)
	}

	var samples []*connectors.Record
	for _, topic := range letters.Topics() {
		from, to := letters.Of(topic).Span()
		for _, offset := range []int64{from, to - 1} {
			for l, err := range deadletter.Read(ctx, table.Cached(), topic, offset, offset+1) {
				if err != nil {
					return nil, err
				}
				if letters.Has(deadletter.PlaceOf(l.Record)) {
					samples = append(samples, l.Record)
				}
			}
		}
	}

	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	decoded := deadletter.Set{}
	for _, record := range samples {
		if s.hasSchemas(ctx, record) {
			decoded.Add(deadletter.PlaceOf(record))
		}
	}
	return decoded, nil
}

// hasSchemas reports whether the registry has the schemas of a record, even if that is refused for another reason.
func (s *letterStates) hasSchemas(ctx context.Context, record *connectors.Record) bool {
	decoder, err := s.decoders(record.Topic)
	if err != nil {
		return false
	}

	_, err = cdc.AwaitDecode(ctx, decoder, nil, record)
	if poison, ok := connectors.IsPoison(err); ok {
		return !strings.Contains(poison.Reason, phrase.NotInRegistry)
	}
	return err == nil
}
