// Package layout answers where the tables and the progress of a sink's topic are.
//
// A topic has a bronze table or not, and it feeds one silver table or many. Each of these four layouts stores its state elsewhere:
//
//	layout                  next offsets            merged offsets    list of silver tables
//	bronze, one table       bronze                  silver            the configuration
//	bronze, many tables     bronze                  bronze            bronze
//	no bronze, one table    silver, offsets table   -                 the configuration
//	no bronze, many tables  offsets table           -                 offsets table
//
// The offsets table has no rows. It takes the place of the bronze table, and "progress table" means either of the two.
package layout

import (
	"context"
	"errors"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

// Topic is a topic of a sink, under one configuration.
type Topic struct {
	sink *config.Sink
	name string
}

// Of returns a topic of a sink. The empty name stands for all topics without settings of their own.
func Of(sink *config.Sink, topic string) Topic { return Topic{sink: sink, name: topic} }

// HasRawRecords reports whether the topic's records are stored in a bronze table.
func (t Topic) HasRawRecords() bool { return t.sink.HasBronze(t.name) }

// AllHaveRawRecords reports whether each of some topics has a bronze table.
func AllHaveRawRecords(sink *config.Sink, topics []string) bool { return !sink.AnySkipsBronze(topics) }

// NoneHasRawRecords reports whether none of some topics has a bronze table.
func NoneHasRawRecords(sink *config.Sink, topics []string) bool {
	return !slices.ContainsFunc(topics, sink.HasBronze)
}

// HasManyTables reports whether each change of the topic chooses its silver table.
func (t Topic) HasManyTables() bool { return config.PathNeedsRow(t.Path()) }

// TaskHasManyTables is HasManyTables for the topics of a table task.
func TaskHasManyTables(id cluster.TaskID) bool { return config.PathNeedsRow(id.Table) }

// SharesTopics reports whether the topics of a silver table may feed other tables too. own is the configuration of that table.
func SharesTopics(own *config.Sink) bool { return config.PathNeedsRow(own.SilverPath) }

// Path returns the path of the topic's silver table, or "" if it has none. The path of many tables has variables.
func (t Topic) Path() string { return t.sink.SilverTable(t.name) }

// RecordsTable returns the path that messages give for the table with the topic's records.
func (t Topic) RecordsTable() string {
	if t.HasRawRecords() {
		return t.sink.BronzeTable(t.name)
	}
	return t.Path()
}

// Open returns the newest version of the table at a path, or nil if there is no table. It lets each caller use its own cache.
type Open func(path string) (*delta.Snapshot, error)

// In returns an Open that reads from a lake without a cache.
func In(ctx context.Context, lake objstore.Bucket) Open {
	return func(path string) (*delta.Snapshot, error) { return NewestOrNil(delta.Open(ctx, lake, path)) }
}

// Through returns an Open that reads through a cache, given its method that is like delta.Open.
func Through(ctx context.Context, lake objstore.Bucket, open func(context.Context, objstore.Bucket, string) (*delta.Table, error)) Open {
	return func(path string) (*delta.Snapshot, error) { return NewestOrNil(open(ctx, lake, path)) }
}

// NewestOrNil returns the version of a table that was just opened, or nil if there is none.
func NewestOrNil(table *delta.Table, err error) (*delta.Snapshot, error) {
	if errors.Is(err, delta.ErrNotTable) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return table.Cached(), nil
}
