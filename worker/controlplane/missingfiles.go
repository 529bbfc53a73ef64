package controlplane

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/checks/filecheck"
)

// MissingFiles raises a notice when a reader on this node misses a file of a silver table, whichever node merges the table. The table's
// task ends the notice (package sinktask). It is safe for concurrent use.
type MissingFiles struct {
	cs      *Connectors
	log     *slog.Logger
	reports chan missingFile
}

type missingFile struct {
	table *delta.Table
	file  string
}

const (
	// maxMissingReports limits the reports that wait. Further ones are dropped: readers repeat them, and tasks check their files, too.
	maxMissingReports = 64
	// missingTimeout limits the check of one report.
	missingTimeout = 30 * time.Second
)

// NewMissingFiles returns the MissingFiles of some connectors.
func NewMissingFiles(cs *Connectors, log *slog.Logger) *MissingFiles {
	return &MissingFiles{cs: cs, log: log, reports: make(chan missingFile, maxMissingReports)}
}

// Report is the function for rows.OnMissing.
func (m *MissingFiles) Report(t *delta.Table, file string) {
	select {
	case m.reports <- missingFile{t, file}:
	default:
	}
}

// ReportMissing takes the report of a reader in another process. lake is as for Connectors.Page.
func (m *MissingFiles) ReportMissing(ctx context.Context, lake, path, file string) error {
	b, _, err := m.cs.named(ctx, lake)
	if err != nil {
		return err
	}
	if _, err := tablePath(path); err != nil {
		return err
	}

	t, err := delta.Open(ctx, b, strings.Trim(path, "/"))
	if errors.Is(err, delta.ErrNotTable) {
		return cluster.Errorf(cluster.ErrNotFound, "there is no table %s", path)
	}
	if err != nil {
		return err
	}
	return m.check(ctx, missingFile{t, file})
}

// Run checks reports until ctx ends.
func (m *MissingFiles) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case r := <-m.reports:
			if err := guard.Do(func() error { return m.check(ctx, r) }); err != nil && ctx.Err() == nil {
				m.log.Debug("cannot check whether a file is missing", "table", r.table.Path(), "error", err)
			}
		}
	}
}

func (m *MissingFiles) check(ctx context.Context, r missingFile) error {
	ctx, cancel := context.WithTimeout(ctx, missingTimeout)
	defer cancel()

	if s := r.table.Cached(); s != nil && !silver.IsTable(s) {
		return nil
	}
	lacks, err := filecheck.Lacks(ctx, r.table, r.file)
	if err != nil || !lacks || !silver.IsTable(r.table.Cached()) {
		return err
	}

	w := m.cs.WriterOf(ctx, r.table.Cached())
	if w == nil { // an abandoned table needs attention anyway
		return nil
	}

	c, err := m.cs.Cluster.Connector(w.Connector)
	if err != nil {
		return err
	}
	m.cs.Cluster.Reporter(c.Name, c.Version).Raise(filecheck.Notice(r.table, c.Name))
	return nil
}
