package source

import (
	"context"
	"fmt"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/privacy/hiding"
)

// sender passes the messages of an encoder to the Writer. One goroutine uses it.
type sender struct {
	source  *Source
	writer  Writer
	encoder *capture.Encoder
	records []connectors.Record
	headers []connectors.Header
	bytes   int64 // not reported yet

	generation, excluded, held []byte // of the messages that are being converted
	ancestors                  []byte // the value of hiding.HeaderAncestors
}

func (r *session) newSender() *sender {
	encoder := capture.NewEncoder(r.Options, r.db.Dialect(), r.head.Log)
	encoder.SharePrefix = r.direct != nil
	return &sender{source: r.Source, writer: r.writer, encoder: encoder}
}

// send sends messages. generation is their value of logpos.HeaderGeneration, or empty.
func (s *sender) send(ctx context.Context, topic, generation string, messages []capture.Message) error {
	if len(messages) == 0 {
		return nil
	}
	if err := s.checkSizes(topic, messages); err != nil {
		return err
	}

	s.source.events.Add(1)
	if s.bytes > 1<<20 {
		s.report()
	}
	if generation != string(s.generation) {
		s.generation = []byte(generation)
	}
	if headers := s.source.heldHeaders.Load(); headers != nil {
		s.held = (*headers)[topic]
	}
	if headers := s.source.ancestorHeaders.Load(); headers != nil {
		s.ancestors = (*headers)[topic]
	}

	return s.writer.Add(ctx, topic, s.convert(messages)...)
}

// sendCopied is like send for the rows of a copy. excluded is their value of hiding.HeaderExcluded, or nil.
func (s *sender) sendCopied(ctx context.Context, topic, generation string, excluded []byte, messages []capture.Message) error {
	s.excluded = excluded
	defer func() { s.excluded = nil }()
	return s.send(ctx, topic, generation, messages)
}

// checkSizes refuses events that the sinks of this node cannot hold in memory. With Kafka, the node that reads them does that.
func (s *sender) checkSizes(topic string, messages []capture.Message) error {
	limit := s.source.MaxRecord
	if s.source.Direct == nil || limit == 0 {
		return nil
	}
	for i := range messages {
		if size := int64(len(messages[i].Key) + len(messages[i].Value)); size > limit {
			return permanentError{fmt.Errorf("table %s: %w", topic, &memshare.RecordError{Size: size, Max: limit})}
		}
	}

	return nil
}

// convert returns messages as records, which are valid until the next call.
func (s *sender) convert(messages []capture.Message) []connectors.Record {
	s.records, s.headers = s.records[:0], s.headers[:0]
	for _, m := range messages {
		from := len(s.headers)
		for _, h := range m.Headers {
			s.headers = append(s.headers, connectors.Header(h))
		}

		if len(s.generation) > 0 {
			s.headers = append(s.headers, connectors.Header{Key: logpos.HeaderGeneration, Value: s.generation})
		}
		if s.excluded != nil {
			s.headers = append(s.headers, connectors.Header{Key: hiding.HeaderExcluded, Value: s.excluded})
		}
		if s.held != nil {
			s.headers = append(s.headers, connectors.Header{Key: hiding.HeaderHeld, Value: s.held})
		}
		if s.ancestors != nil {
			s.headers = append(s.headers, connectors.Header{Key: hiding.HeaderAncestors, Value: s.ancestors})
		}

		s.records = append(s.records, connectors.Record{Key: m.Key, ValuePrefix: m.ValuePrefix, Value: m.Value, Headers: s.headers[from:]})
		s.bytes += int64(len(m.Key) + len(m.Value))
	}

	return s.records
}

func (s *sender) report() {
	if s.bytes > 0 {
		s.source.Watch.Worked(s.bytes)
		s.source.Watch.Moved()
		s.bytes = 0
	}
}
