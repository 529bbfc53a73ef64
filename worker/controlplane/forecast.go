package controlplane

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/sink/dryrun"
)

// A forecast samples up to forecastTopics topics, which it chooses among forecastCandidates.
const forecastTopics, forecastCandidates = 10, 200

// Forecast is like Sample for several topics of a sink, but its result contains no values. A topic that fails, or is not done when ctx
// ends, becomes one of the result's problems.
func (cs *Connectors) Forecast(ctx context.Context, formats *cdc.Registry, cfg *config.Sink) (*apitypes.Forecast, error) {
	sampler, err := cs.newSampler(ctx, formats, cfg)
	if err != nil {
		return nil, err
	}
	all, err := sampler.topicsOf(ctx, cfg)
	if err != nil {
		return nil, err
	}

	topics := sampler.chooseTopics(ctx, all)
	runs := make([]dryrun.Result, len(topics))
	errs := make([]error, len(topics))

	var running sync.WaitGroup
	for i, topic := range topics {
		sample := func() (err error) {
			runs[i], err = sampler.tryNewest(ctx, topic)
			return err
		}
		running.Go(func() { errs[i] = guard.Do(sample) })
	}
	running.Wait()

	result := &apitypes.Forecast{Topics: topicNames(topics), MoreTopics: len(all) - len(topics)}
	result.Pace = class.EstimatedPaceText(cfg, cs.Defaults, topicNames(all))

	for i, topic := range topics {
		if errs[i] != nil {
			result.Problems = append(result.Problems, fmt.Sprintf("%s could not be sampled: %s", topic.Name, redact.Text(errs[i])))
		}
		for _, verdict := range runs[i].Verdicts {
			result.Add(topic.Name, verdict.ForecastOutcome)
		}

		if len(runs[i].Verdicts) > 0 {
			runs[i].Topic.Approvals = approvals(cfg, runs[i])
			result.ByTopic = append(result.ByTopic, runs[i].Topic)
		}
		result.Doubts = append(result.Doubts, runs[i].Leaks...)
		if runs[i].MayLoseEvents {
			result.Doubts = append(result.Doubts, cs.replacedRecords(cfg, runs[i]))
		}
	}

	result.Tally = result.CountFates()
	if result.MoreTopics == 0 { // Otherwise a name may be meant for one of the other topics.
		result.Doubts = append(result.Doubts, cs.unmatchedNames(ctx, cfg, result.Topics, runs)...)
	}
	result.Doubts = append(result.Doubts, rescuedValues(result.Topics, runs)...)
	return result, nil
}

// topicsOf returns the existing topics that a sink reads.
func (s *sampler) topicsOf(ctx context.Context, cfg *config.Sink) ([]kafka.Topic, error) {
	all, err := s.client.MatchingTopics(ctx, cmp.Or(cfg.TopicsRegex, ".*"))
	return slices.DeleteFunc(slices.Clone(all), func(t kafka.Topic) bool { return !cfg.Reads(t.Name) }), err
}

func (s *sampler) tryNewest(ctx context.Context, topic kafka.Topic) (dryrun.Result, error) {
	records, err := s.newestRecords(ctx, topic)
	if err != nil {
		return dryrun.Result{}, err
	}
	return s.try(ctx, topic, records)
}

// chooseTopics returns the topics to sample. If there are too many, it prefers those with records.
func (s *sampler) chooseTopics(ctx context.Context, all []kafka.Topic) []kafka.Topic {
	if len(all) <= forecastTopics {
		return all
	}

	candidates := spread(all, forecastCandidates)
	offsets, _ := s.client.Readable(ctx, topicNames(candidates)...) // A partial answer is enough to choose by.
	filled := slices.DeleteFunc(candidates, func(topic kafka.Topic) bool {
		for _, partition := range offsets[topic.Name] {
			if partition.End > partition.Start {
				return false
			}
		}
		return true
	})

	if len(filled) == 0 {
		return spread(all, forecastTopics)
	}
	return spread(filled, forecastTopics)
}

// spread returns up to n topics at even distances, since topics with similar names tend to have similar records.
func spread(topics []kafka.Topic, n int) []kafka.Topic {
	chosen := make([]kafka.Topic, min(n, len(topics)))
	for i := range chosen {
		chosen[i] = topics[i*len(topics)/len(chosen)]
	}
	return chosen
}

func topicNames(topics []kafka.Topic) []string {
	names := make([]string, len(topics))
	for i, topic := range topics {
		names[i] = topic.Name
	}
	return names
}
