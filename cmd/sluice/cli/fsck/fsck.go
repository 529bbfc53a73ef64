// Package fsck checks the log, the files and the key index of a table, and makes the repairs that are safe.
package fsck

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/index/runs"
)

// Report is the output of fsck.
type Report struct {
	Table     string    `json:"table"`
	Version   int64     `json:"version"` // -1: the table can't be read
	Files     int       `json:"files"`
	Rows      int64     `json:"rows"`
	RowsExact bool      `json:"rows_exact"`
	Problems  []Problem `json:"problems"`
	Removed   []string  `json:"removed,omitempty"`

	// Unreadable says why the table cannot be opened. Problems then has what is wrong with its log.
	Unreadable error `json:"-"`
	// NeedsRebuild reports whether rows of a silver table are lost, which a rebuild restores from bronze.
	NeedsRebuild bool `json:"-"`
	// NeedsRefetch takes its place for a table without bronze, whose rows only Kafka or a backup can restore.
	NeedsRefetch bool `json:"-"`

	isDeep   bool
	snapshot *delta.Snapshot
	inLog    []delta.LogFinding
	inFiles  []rows.Finding
	inIndex  []runs.Damage
}

// Problem is something that is wrong with a file.
type Problem struct {
	Kind string `json:"kind"`
	File string `json:"file"`
	Text string `json:"text"`
}

// Check checks the log and the key index of the table at path, and the files of the version that open returns.
func Check(ctx context.Context, lake objstore.Bucket, path string, open func() (*delta.Snapshot, error), o rows.FsckOptions) (*Report,
	error) {
	inLog, err := delta.CheckLog(ctx, lake, path)
	if err != nil {
		return nil, err
	}
	r := &Report{Version: -1, Problems: []Problem{}, isDeep: o.Deep, inLog: inLog}
	for _, f := range inLog {
		r.Problems = append(r.Problems, Problem{string(f.Trouble), f.File, f.Text})
	}

	r.snapshot, r.Unreadable = open()
	if r.Unreadable == nil {
		r.describe(r.snapshot)
		if err := r.checkFiles(ctx, o); err != nil {
			return nil, err
		}
		return r, r.checkIndex(ctx, o.Deep)
	}

	if len(r.Problems) > 0 {
		return r, nil
	}
	var damaged *delta.CorruptError
	if !errors.As(r.Unreadable, &damaged) {
		return nil, r.Unreadable
	}
	r.Problems = append(r.Problems, Problem{"unreadable", damaged.File, r.Unreadable.Error()})
	return r, nil
}

func (r *Report) describe(s *delta.Snapshot) {
	r.Table = s.Table().URL()
	r.Version = s.Version
	r.Files = s.NumFiles()
	r.Rows, r.RowsExact = s.NumRecords()
}

func (r *Report) checkFiles(ctx context.Context, o rows.FsckOptions) error {
	s := r.snapshot
	for f, err := range rows.Fsck(ctx, s, o) {
		if err != nil {
			return err
		}
		r.inFiles = append(r.inFiles, f)
		r.Problems = append(r.Problems, Problem{string(f.Trouble), f.File, f.Text})
	}

	lacksRows := silver.IsTable(s) && slices.ContainsFunc(r.inFiles, losesRows)
	r.NeedsRefetch = lacksRows && silver.WithoutBronze(s)
	r.NeedsRebuild = lacksRows && !r.NeedsRefetch
	return nil
}

func (r *Report) checkIndex(ctx context.Context, deep bool) (err error) {
	r.inIndex, err = admin.CheckIndex(ctx, r.snapshot.Table(), deep)
	for _, d := range r.inIndex {
		r.Problems = append(r.Problems, Problem{"damaged-index", d.Object,
			"this part of the key index " + d.Text + ". No rows are affected, and --repair removes it so that Sluice builds it again"})
	}
	return err
}

// Damaged reports whether there are problems that have not been repaired.
func (r *Report) Damaged() bool {
	return slices.ContainsFunc(r.Problems, func(p Problem) bool { return !slices.Contains(r.Removed, p.File) })
}

// RepairOptions configure Repair.
type RepairOptions struct {
	// DropRows allows removing the missing files of a silver table, which is then readable, and lacks rows.
	DropRows bool
	// IsChosenVersion means that the user has named the checked version, so a later one cannot take its place.
	IsChosenVersion bool
}

// Repair makes the safe repairs in a table that can be opened.
func (r *Report) Repair(ctx context.Context, o RepairOptions) error {
	t := r.snapshot.Table()
	logDone, err := delta.RepairLog(ctx, t.Bucket(), t.Path(), r.inLog)
	if err != nil {
		return err
	}

	for _, f := range logDone {
		r.Removed = append(r.Removed, f.File)
	}
	if err := admin.RepairIndex(ctx, t, r.inIndex); err != nil {
		return err
	}

	for _, d := range r.inIndex {
		r.Removed = append(r.Removed, d.Object)
	}

	err = r.removeFiles(ctx, o.DropRows)
	if !errors.Is(err, delta.ErrConflict) || o.IsChosenVersion {
		return err
	}

	// The table's owner has committed during the check, and may have replaced the damaged files or their deletion vectors.
	if err := r.checkDamagedFilesAgain(ctx); err != nil {
		return err
	}
	return r.removeFiles(ctx, o.DropRows)
}

// removeFiles removes the missing data files from the table, and also the unreadable ones if it has no bronze table.
func (r *Report) removeFiles(ctx context.Context, dropRows bool) error {
	if (r.NeedsRebuild || r.NeedsRefetch) && !dropRows {
		return nil
	}

	findings := slices.Clone(r.inFiles)
	for i, f := range findings {
		if r.NeedsRefetch && losesRows(f) { // A file that cannot be read would keep the table from finding out which records it lacks.
			findings[i].Trouble = rows.MissingFile
		}
	}

	out, done := rows.Repair(ctx, r.snapshot, findings)
	if out.Kind != delta.Committed {
		return fmt.Errorf("repair: %w", out.Err)
	}
	for _, f := range done {
		r.Removed = append(r.Removed, f.File)
	}
	return nil
}

// checkDamagedFilesAgain replaces the findings about data files with those of the same files in the newest version.
func (r *Report) checkDamagedFilesAgain(ctx context.Context) error {
	newest, err := r.snapshot.Table().Snapshot(ctx)
	if err != nil {
		return err
	}

	remaining := []*delta.Add{} // nil would mean all files
	for _, f := range r.inFiles {
		r.Problems = slices.DeleteFunc(r.Problems, func(p Problem) bool { return p.File == f.File })
		if add, ok := newest.File(f.File); ok && !slices.Contains(remaining, add) {
			remaining = append(remaining, add)
		}
	}

	r.snapshot = newest
	r.inFiles = nil
	return r.checkFiles(ctx, rows.FsckOptions{Deep: r.isDeep, Files: remaining})
}

// losesRows reports whether a finding means that rows cannot be read.
func losesRows(f rows.Finding) bool {
	return f.Trouble == rows.MissingFile || f.Trouble == rows.CorruptFile || f.Trouble == rows.CorruptVector
}
