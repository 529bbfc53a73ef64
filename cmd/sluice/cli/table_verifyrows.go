package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	pathpkg "path"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/cli/verify"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver"
)

// This file is the part of sluice table verify for topics without bronze. Every offset below the table's progress should have a row or a
// dead letter. Some have neither for a good reason, such as a filter, so the report names that reason instead of calling them lost.

// verifyRows compares the rows of a silver table without bronze with its progress.
func (a *app) verifyRows(ctx context.Context, target string, s *delta.Snapshot,
	progress func(done, total int64)) ([]*verify.Partition, error) {
	// The table records the name of the connector that writes it.
	name, _, err := silver.MergedVersions(s)
	if err != nil {
		return nil, err
	}
	cfg, err := connectorConfig(ctx, a.client, name, s.Table().Bucket().URL())
	if err != nil {
		fmt.Fprintf(a.Err, "without the configuration of %s, records with several events look duplicated, and none counts as lost: %v\n",
			name, err)
	}

	table := verify.Appended{Table: s, Splits: func(topic string) bool { return cfg != nil && cfg.For(topic).SplitsRecords() }}
	if err := addLettersAndGenerations(ctx, target, cfg, &table); err != nil {
		return nil, err
	}

	report, err := table.Offsets(ctx, progress)
	for _, p := range report {
		p.Omits = omissionOf(s, cfg, p)
	}
	return report, err
}

// addLettersAndGenerations adds the dead letters and the generations of a table, which other tables of its lake have. cfg may be nil.
//
// A new generation begins when a topic is recreated. The stored offsets then jump ahead, which must not count as a loss. Generations are
// recorded in the topic's offsets table, a table without rows that takes the place of bronze.
func addLettersAndGenerations(ctx context.Context, target string, cfg *config.Sink, table *verify.Appended) error {
	_, path, lake, err := openLake(ctx, target)
	if err != nil {
		return err
	}
	defer lake.Close()

	table.OffsetsTables = map[string]*delta.Snapshot{}
	for topic := range silver.AppendedOffsets(table.Table) {
		name := lakeformat.Offsets + topic // it has its own offsets table, or one of the lake
		if cfg != nil && config.PathNeedsRow(cfg.SilverTable(topic)) {
			name = cfg.OffsetsTable(topic)
		}

		offsets, err := openNearest(ctx, lake, path, name)
		if err != nil {
			return err
		}
		table.OffsetsTables[topic] = offsets
	}

	letters, err := openNearest(ctx, lake, path, deadletter.Path)
	if letters == nil {
		return err
	}
	return table.ReadLetters(ctx, letters)
}

// openNearest returns the table with a name in a directory or in the nearest one above it, or nil.
//
// The user gives only the URL of a table, so the root of its lake is unknown. For lake/silver/views, it tries that directory, then
// lake/silver, then lake.
func openNearest(ctx context.Context, lake objstore.Bucket, dir, name string) (*delta.Snapshot, error) {
	for ; ; dir = pathpkg.Dir(dir) {
		t, err := delta.Open(ctx, lake, pathpkg.Join(dir, name))
		switch {
		case err == nil:
			return t.Cached(), nil
		case !errors.Is(err, delta.ErrNotTable) && !errors.Is(err, objstore.ErrPermission):
			return nil, err
		case pathpkg.Dir(dir) == dir:
			return nil, nil
		}
	}
}

// clusterRoot returns the root directory of a table's lake, in which its cluster keeps a record.
func clusterRoot(ctx context.Context, lake objstore.Bucket, table string) (string, error) {
	for dir := table; pathpkg.Dir(dir) != dir; {
		dir = pathpkg.Dir(dir)
		for _, err := range lake.List(ctx, pathpkg.Join(dir, lakeformat.Clusters)+"/", "") {
			return strings.TrimPrefix(pathpkg.Join("/", dir), "/"), err
		}
	}
	return "", errors.New("no directory above it is the lake of a cluster")
}

// explainSwitches marks the gaps of a bronze table whose topic has been read without bronze for a time.
func (a *app) explainSwitches(ctx context.Context, target string, s *delta.Snapshot, report []*verify.Partition) error {
	_, path, lake, err := openLake(ctx, target)
	if err != nil {
		return err
	}
	defer lake.Close()

	for _, p := range report {
		if p.Lost <= 0 {
			continue
		}

		name := "silver/" + p.Topic + "/" + lakeformat.Offsets + p.Topic // the default, if no node has the configuration
		for _, writer := range bronze.Writers(s, p.Topic) {
			if cfg, err := connectorConfig(ctx, a.client, writer, s.Table().Bucket().URL()); err == nil {
				name = cmp.Or(cfg.OffsetsTable(p.Topic), name)
			}
		}

		offsets, err := openNearest(ctx, lake, path, name)
		if err != nil {
			return err
		}
		hasSwitched := func(writer string) bool { return bronze.WasWrittenBy(offsets, writer, p.Topic) }
		if offsets != nil && slices.ContainsFunc(bronze.Writers(s, p.Topic), hasSwitched) {
			p.Omits = "the time with " + config.BronzeEnabledKey + "=false"
		}
	}

	return nil
}

// omissionOf returns what may leave a record of a partition without a row in a table, or "". cfg is nil if it is not known.
func omissionOf(s *delta.Snapshot, cfg *config.Sink, p *verify.Partition) string {
	if cfg == nil {
		return "the connector's configuration"
	}

	cfg = cfg.For(p.Topic)
	_, wasErased := s.Property(delta.PropHistoryDropped)
	switch {
	case config.PathNeedsRow(cfg.SilverTable(p.Topic)):
		// The path of the table depends on each event, so this one has only some of the topic's records.
		return "the routing to other tables"
	case cfg.SilverFilter != "":
		return "silver.filter"
	case cfg.SilverRetention > 0:
		return config.RetentionKey
	case cfg.SplitsRecords():
		return "records without events"
	case hasFilter(cfg):
		return "the transforms"
	case wasErased:
		return "an erasure"
	}

	return ""
}

func hasFilter(cfg *config.Sink) bool {
	for _, t := range cfg.Transforms {
		if strings.Contains(t.Class, "Filter") {
			return true
		}
	}
	return false
}
