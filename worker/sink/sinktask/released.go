package sinktask

import (
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

// Package worker exports these types, which belong to tabletask.Why and tabletask.Preview.

// WhyOptions locate a silver table and have the configuration for reading its events.
type WhyOptions struct {
	Lake    objstore.Bucket
	Table   string // path in the lake
	Config  *config.Sink
	Formats *cdc.Registry
	// Anywhere is set if Config does not belong to the connector that writes the table, so that SilverPath does not
	// select its changes.
	Anywhere bool
}

// PreviewOptions describe a silver table that is built for comparison, outside of any task.
type PreviewOptions struct {
	Lake objstore.Bucket
	// Table is the path of the present table, and Present one of its versions. The preview gets the records that this version has merged,
	// so that changes which arrive meanwhile do not show as differences.
	Table   string
	Present *delta.Snapshot
	// Into is the path of the preview (admin.NewPreview).
	Into string
	// Config is that of the connector, with the settings to try. Topics are those that feed the table.
	Config  *config.Sink
	Topics  []string
	Formats *cdc.Registry
	// DataDir takes the part of the key index that does not fit in memory.
	DataDir string
	// Progress, if not nil, is called with the number of bronze rows that were read, and their total.
	Progress func(done, total int64)
}

// Previewed says which records a preview lacks.
type Previewed struct {
	// Letters counts the records that would be dead letters, and Reasons are some of their reasons.
	Letters int64
	Reasons []string
}
