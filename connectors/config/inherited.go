package config

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/period"
)

// A table that continues another writer's table inherits its partitions and generated columns, although the connector's properties do not
// mention them. This file adds them to a copy of the parsed configuration. Partitions that the user has configured take precedence.

// Inheriting returns the result of ForTopics with what the silver table at a path has taken over from the table that it continues.
//
// s is the configuration for the topics that feed the table, which are its scope. If topics have settings of their own, each gets a copy
// with the inherited ones too, called its heir, which For then returns.
func (s *Sink) Inheriting(path string, in lakeformat.Inherited) *Sink {
	if in.IsZero() {
		return s
	}

	one := s.inherit(path, in)
	if s.overrides != nil { // For would return the topics' settings as they were parsed.
		one.heirs = map[string]*Sink{}
		for _, topic := range s.scope {
			heir := s.For(topic).inherit(path, in)
			heir.heirs = one.heirs
			one.heirs[topic] = heir
		}
	}

	return one
}

func (s *Sink) inherit(path string, in lakeformat.Inherited) *Sink {
	one := *s
	// Both maps may change below. Raw has the properties as text, and stages those from which the steps that edit rows are compiled.
	one.Raw = maps.Clone(s.Raw)
	one.stages = maps.Clone(s.stages)
	one.inherited += fmt.Sprint(path, in)
	if len(in.Generated) > 0 {
		text, _ := json.Marshal(in.Generated) // It cannot fail for texts.
		one.stages[lakeformat.GeneratedColumnsKey] = string(text)
	}

	switch table := s.At(path); {
	case len(in.Partitions) == 0, len(table.SilverPartitionBy) > 0:
	case s.destinations != nil && s.RoutesRows():
		// The Iceberg sink's class routes rows to several tables, and only this one inherits the partitions.
		one.setPartitionsOf(table.table, in.Partitions)
	default:
		one.setPartitions(in.Partitions)
	}

	if s.table != "" {
		// s was already narrowed to one of those tables, so the copy must be too.
		return one.At(path)
	}
	return &one
}

// setPartitions has the effect of silver.partition.by.
func (s *Sink) setPartitions(entries []string) {
	const key = "silver.partition.by"
	s.Raw[key] = strings.Join(entries, ",")
	s.stages[key] = s.Raw[key]
	s.SilverPartitionBy = period.Columns(entries)
	if s.SilverRetention > 0 {
		s.SilverRetentionColumn = cmp.Or(s.SilverRetentionColumn, firstTimeColumn(entries))
	}
}

// setPartitionsOf has the effect of the Iceberg sink's partition-by for one of several tables.
func (s *Sink) setPartitionsOf(table string, entries []string) {
	rules := *s.destinations
	rules.Partitions = destination.Lists{}
	maps.Copy(rules.Partitions, s.destinations.Partitions)
	rules.Partitions[table] = entries

	s.destinations = &rules
	s.stages[destination.Key] = rules.String()
}
