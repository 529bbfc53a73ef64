package source

import (
	"context"
	"encoding/json"

	"sluice.io/sluice/worker/source/checkpoint"
)

// StoredTopics returns the topics in the progress that a source has in a broker.
func StoredTopics(ctx context.Context, b Broker, name string) (topics []string, err error) {
	p, err := readProgress(ctx, b, name)
	if Permanent(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	for _, t := range p.tables {
		topics = append(topics, t.Topic)
	}
	return topics, nil
}

// CopyToLake copies the progress of a source from a broker to the lake, so that it continues as a direct source. Its task must not run.
// complete returns the bronze tables that have all records of a topic; the source copies the topic's table again for any other.
//
// Progress that is missing or damaged is not copied, so the source starts as a new one. Progress that the lake has already is kept, unless
// it is that of an older log. The error is a *checkpoint.MovedError if the source has moved to a cluster.
func CopyToLake(ctx context.Context, b Broker, s checkpoint.Store, complete func(topic string) ([]checkpoint.Bronze, error)) error {
	c, err := s.Read(ctx)
	if err != nil {
		return err
	}
	if c.Moved != "" {
		return &checkpoint.MovedError{Source: s.Source, To: c.Moved}
	}

	inLake, err := progressIn(c, s.Source)
	if err != nil {
		return err
	}

	p, err := readProgress(ctx, b, s.Source)
	if Permanent(err) {
		return nil
	}
	if err != nil || p.head.Log <= inLake.head.Log {
		return err
	}

	c.Records = map[string]json.RawMessage{headKey: headRecord(p.head).Value}
	for _, r := range p.excluded.changesSince(nil) {
		c.Records[string(r.Key)] = r.Value
	}
	clear(c.Topics)

	for id, t := range p.tables {
		r := tableRecord(id, &t)
		c.Records[string(r.Key)] = r.Value
		c.Topics[t.Topic], err = complete(t.Topic)
		if err != nil {
			return err
		}
	}

	_, err = s.Write(ctx, c)
	return err
}
