package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle/requested"
	"sluice.io/sluice/worker/silver/table"
)

// ParamSchemaChanges is the operation parameter in which a commit says how the source's columns have changed.
const ParamSchemaChanges = "schemaChanges"

// Migration is the cause of a rebuild that makes a table of one generation of its topic (package logpos). It is stored in the request.
type Migration struct {
	Topic string `json:"topic"`
	// Since is the place at which the generation begins.
	Since string `json:"since"`
	// Snapshot takes the place of Since for a generation that the sink has requested from Debezium.
	Snapshot *requested.Snapshot `json:"snapshot,omitempty"`
}

// MigrationOf returns the migration for which a table is being rebuilt, or nil. path is that of the table, or of the rebuild's subfolder.
func MigrationOf(ctx context.Context, b objstore.Bucket, path string) (*Migration, error) {
	home := Home(path)
	text, err := b.Get(ctx, home+"/"+rebuildObject)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("check for a rebuild of %s: %w", home, err)
	}

	var o rebuildOrder
	if json.Unmarshal(text, &o) != nil || (path != home && path != home+"/"+o.Folder) {
		return nil, nil // Anew reports a damaged request
	}
	return o.Migration, nil
}

// abandonedObject is in the folder of a table whose source table went before the copy of a migration was complete.
const abandonedObject = lakeformat.Abandoned

// abandonment is the content of abandonedObject.
type abandonment struct {
	Version int `json:"version"`
	Migration
}

// AbandonMigration records that the migration for which a table is being rebuilt gets no copy. The caller then cancels the rebuild.
func AbandonMigration(ctx context.Context, b objstore.Bucket, path string) error {
	cause, err := MigrationOf(ctx, b, path)
	if err != nil || cause == nil {
		return err
	}

	abandoned := abandonment{Version: lakejson.AbandonedMigration.Version, Migration: *cause}
	return lakejson.AbandonedMigration.Write(ctx, b, path+"/"+abandonedObject, abandoned)
}

// AbandonedMigration returns the last migration that AbandonMigration has recorded for a table, or the zero Migration.
func AbandonedMigration(ctx context.Context, b objstore.Bucket, path string) (Migration, error) {
	stored, err := lakejson.Value[abandonment](ctx, lakejson.AbandonedMigration, b, path+"/"+abandonedObject)
	return stored.Migration, err
}

// differences returns sentences about how the columns and the key of a rebuilt table differ from those of the old one.
func differences(old, next *delta.Snapshot) (sentences []string) {
	was, is := sourceColumns(old), sourceColumns(next)
	for _, f := range was.Fields {
		if is.Index(f.Name) < 0 {
			sentences = append(sentences, fmt.Sprintf("column %s was dropped", f.Name))
		}
	}

	for _, f := range is.Fields {
		switch i := was.Index(f.Name); {
		case i < 0:
			sentences = append(sentences, fmt.Sprintf("column %s was added as %s", f.Name, f.Type))
		case was.Fields[i].Type.String() != f.Type.String():
			sentences = append(sentences, fmt.Sprintf("column %s changed from %s to %s", f.Name, was.Fields[i].Type, f.Type))
		}
	}

	if from, to := keyOf(old), keyOf(next); from != to {
		sentences = append(sentences, fmt.Sprintf("the key changed from %s to %s", from, to))
	}
	return sentences
}

func sourceColumns(s *delta.Snapshot) schema.Schema {
	return schema.Schema{Fields: slices.DeleteFunc(slices.Clone(s.Schema().Fields), evolve.IsOwn)}
}

func keyOf(s *delta.Snapshot) string {
	text, _ := s.Property(table.PropKeys)
	keys, err := table.DecodeKeys(text)
	if err != nil || len(keys) == 0 {
		return "none"
	}
	return "(" + strings.Join(keys, ", ") + ")"
}

// rebuildInfo describes the commit that replaces a table with the one rebuilt in folder.
func rebuildInfo(ctx context.Context, b objstore.Bucket, path, connector string, old, next *delta.Snapshot) (delta.CommitInfo, error) {
	info := delta.CommitInfo{Operation: "REBUILD", OperationParameters: map[string]string{"connector": connector}}
	cause, err := MigrationOf(ctx, b, path)
	if cause != nil {
		sentences := append([]string{"the table was copied again from the source"}, differences(old, next)...)
		info.OperationParameters[ParamSchemaChanges] = strings.Join(sentences, "; ")
	}
	return info, err
}
