package config

import (
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
)

// Some producers write all their tables to one topic. With the default silver.path, the rows of those tables would replace each other, so
// the sink *splits* such a topic: each source table gets its own silver table. Only the records show that this is needed. The table task
// therefore decides it before it creates the topic's table, and the cluster stores the decision beside the connector's properties.

// splitPath is the silver.path of a split topic.
const splitPath = "silver/${database}/${schema}/${table}"

// hasDefaultPath reports whether nothing in the configuration chooses the silver table of a topic.
func (s *Sink) hasDefaultPath(topic string) bool {
	_, isGiven := s.For(topic).Raw["silver.path"]
	return s.defaults != nil && s.Reads(topic) && !isGiven && s.translation == nil
}

// MaySplit reports whether the configuration lets a topic be split.
func (s *Sink) MaySplit(topic string) bool {
	own := s.For(topic)
	return s.hasDefaultPath(topic) && len(own.SilverShards) == 0 && !own.Appends() && own.TransactionsSource == ""
}

// NeedsSplit reports whether a change shows that its topic must be split, unless the topic's silver table has columns. It need not have a
// row, since many topics begin with the creation of a table or the start of a bootstrap.
func (s *Sink) NeedsSplit(c *connectors.Change) bool {
	if c.Source == nil || !c.Source.SharesTopic {
		return false
	}

	topic := c.Record.Topic
	isNamedAfterTable := func(name string) bool {
		return strings.HasSuffix(strings.ToLower(name), strings.ToLower(c.Source.Table))
	}
	return !isNamedAfterTable(topic) && !isNamedAfterTable(s.SilverTopic(topic)) && s.MaySplit(topic)
}

// Split returns the configuration of the connector with some more topics split, except for those that have a silver.path. It is as if they
// had splitPath as their own value, but Raw stays as it was submitted.
func (s *Sink) Split(topics ...string) (*Sink, error) {
	topics = slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !s.hasDefaultPath(topic) })
	if len(topics) == 0 {
		return s, nil
	}
	if s.overrides != nil {
		s = s.overrides.root
	}

	topics = append(topics, s.splitTopics...)
	props := maps.Clone(s.Raw)
	for _, topic := range topics {
		props[OverrideKey(topic, "silver.path")] = splitPath
	}

	split, err := parseSink(props, *s.defaults)
	if err != nil {
		return nil, err
	}
	split.Raw = s.Raw
	split.splitTopics = topics
	return split, nil
}

// SplitFor is for a client that has only the properties. It splits those of some topics that cannot feed the table at a path otherwise.
func (s *Sink) SplitFor(path string, topics []string) (*Sink, error) {
	return s.Split(slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return s.SilverTable(topic) == path })...)
}
