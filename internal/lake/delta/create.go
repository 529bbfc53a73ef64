package delta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"uuid"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/objstore"
)

// CreateOptions describe a new table.
type CreateOptions struct {
	Schema           schema.Schema
	PartitionColumns []string
	// Configuration are table properties. Features that they need (delta.enableDeletionVectors and the like) are added.
	Configuration map[string]string
	// Features are further features by name. FeatureTimestampNTZ is added if the schema needs it.
	Features          []string
	Name, Description string
	// Info is the commitInfo of version 0. The default Operation is CREATE TABLE.
	Info CommitInfo
	// Progress are the txns of version 0.
	Progress []Txn
	// Files are added by version 0. The caller guarantees that they exist and fit the table.
	Files []*Add
}

// propFeatures maps properties to the feature that they need when they are true.
var propFeatures = map[string]string{
	PropEnableDVs:          FeatureDeletionVectors,
	PropEnableCDF:          FeatureChangeDataFeed,
	PropEnableICT:          FeatureInCommitTimestamp,
	PropEnableRowTracking:  FeatureRowTracking,
	PropEnableTypeWidening: FeatureTypeWidening,
}

// neededFeatures returns the features that a table with this schema and configuration uses.
func neededFeatures(s schema.Schema, conf map[string]string, extra []string) []string {
	set := map[string]bool{}
	for _, f := range extra {
		set[f] = true
	}
	for prop, f := range propFeatures {
		if strings.EqualFold(conf[prop], "true") {
			set[f] = true
		}
	}

	if m := conf[PropColumnMappingMode]; m != "" && m != columnMappingNone {
		set[FeatureColumnMapping] = true
	}
	if strings.EqualFold(conf[PropAppendOnly], "true") {
		set[FeatureAppendOnly] = true
	}
	if strings.EqualFold(conf[PropCheckpointPolicy], "v2") {
		set[FeatureV2Checkpoint] = true
	}

	var scan func(t schema.Type)
	scan = func(t schema.Type) {
		switch t.Kind {
		case schema.TimestampNTZ:
			set[FeatureTimestampNTZ] = true
		case schema.Array:
			scan(*t.Elem)
		case schema.Map:
			scan(*t.Key)
			scan(*t.Elem)
		case schema.Struct:
			for _, f := range t.Fields {
				scan(f.Type)
			}
		}
	}

	scan(schema.StructOf(s.Fields...))
	if notNull(s.Fields) { // otherwise Spark refuses the table
		set[FeatureInvariants] = true
	}
	if set[FeatureRowTracking] || set[FeatureClustering] {
		set[FeatureDomainMetadata] = true
	}

	out := make([]string, 0, len(set))
	for f := range set {
		out = append(out, f)
	}
	slices.Sort(out)
	return out
}

// notNull reports whether any column, or member of a struct column, is not nullable.
func notNull(fields []schema.Field) bool {
	return slices.ContainsFunc(fields, func(f schema.Field) bool {
		return !f.Nullable || (f.Type.Kind == schema.Struct && notNull(f.Type.Fields))
	})
}

// ProtocolFor returns the smallest protocol with these features: {1,2} if none of them is newer, and otherwise {3,7} or
// {1,7} with exactly these features.
func ProtocolFor(features []string) (*Protocol, error) {
	onlyAppend := true
	for _, f := range features {
		onlyAppend = onlyAppend && (f == FeatureAppendOnly || f == FeatureInvariants)
	}
	if onlyAppend {
		return &Protocol{MinReaderVersion: 1, MinWriterVersion: 2}, nil
	}
	// This is not an upgrade of {1,2}, so it does not imply features that are not used.
	p := &Protocol{MinReaderVersion: 1, MinWriterVersion: 7, WriterFeatures: []string{}}
	return p.WithFeatures(features...)
}

// Create creates a table: version 0 with protocol and metaData. If there is one it returns ErrTableExists, and the
// caller can open it.
func Create(ctx context.Context, b objstore.Bucket, tablePath string, o CreateOptions, opts ...Option) (*Table, error) {
	t := newTable(b, tablePath, opts)
	fail := func(err error) (*Table, error) { return nil, fmt.Errorf("create delta table %s: %w", t.URL(), err) }
	proto, err := ProtocolFor(neededFeatures(o.Schema, o.Configuration, o.Features))
	if err != nil {
		return fail(err)
	}

	now := t.now().UnixMilli()
	meta := &Metadata{
		ID:               uuid.New().String(),
		Name:             o.Name,
		Description:      o.Description,
		Format:           Format{Provider: "parquet"},
		SchemaString:     o.Schema.String(),
		PartitionColumns: slices.Clone(o.PartitionColumns),
		Configuration:    o.Configuration,
		CreatedTime:      now,
	}

	meta = meta.Clone()
	if err := checkMetadata(proto, meta, o.Schema); err != nil {
		return fail(err)
	}
	info := o.Info
	if info.Operation == "" {
		info.Operation = "CREATE TABLE"
	}

	fillInfo(&info, now)
	if strings.EqualFold(meta.Configuration[PropEnableICT], "true") {
		info.InCommitTimestamp = &now
	}

	a := &Actions{CommitInfo: &info, Protocol: proto, Metadata: meta, Adds: o.Files}
	for _, p := range o.Progress {
		if p.LastUpdated == 0 {
			p.LastUpdated = now
		}
		a.Txns = append(a.Txns, &p)
	}

	e := actionEncoder{b: make([]byte, 0, 4096)}
	e.actions(a)
	a.sum = sumOf(e.b)
	// A folder with a checkpoint but without commit 0 is also a table.
	if _, err := t.Snapshot(ctx); err == nil {
		return fail(ErrTableExists)
	} else if !errors.Is(err, ErrNotTable) {
		return fail(err)
	}

	switch out := t.put(ctx, 0, e.b, info.TxnID); out.kind {
	case putDone:
	case putLost:
		return fail(ErrTableExists)
	default:
		return fail(out.err)
	}

	if t.since(timeOfMs(now)) >= slowCommit {
		isLate, err := t.withdrawIfLate(ctx, 0)
		if err != nil {
			return fail(fmt.Errorf("%w: %w", objstore.ErrUnknownOutcome, err))
		}
		if isLate {
			return fail(ErrTableExists)
		}
	}

	r := newReplay(t, nil)
	r.commit(0, a, timeOfMs(now))
	s, err := r.done(nil)
	if err != nil {
		return fail(err)
	}
	t.remember(0, a)
	t.publish(s, t.now())
	return t, nil
}
