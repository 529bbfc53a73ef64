package erase

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
)

// A *stray* is a data file that has appeared since an erasure, and that no version of its table has. Most strays are about to be committed,
// so one is deleted only if the table proves that it never can be.

// strayTest reports whether a file that is not in a version cannot be in a later one either.
type strayTest func(context.Context, *delta.Snapshot, *delta.Add) (bool, error)

// dropStrays deletes the strays of a table that are obsolete.
func dropStrays(ctx context.Context, t *delta.Table, known *knownFiles, isObsolete strayTest) error {
	listed, err := objects(ctx, t)
	if err != nil {
		return err
	}
	s, err := t.Snapshot(ctx)
	if err != nil {
		return err
	}

	// A tombstone protects no file, since the erasure has left one for each file that it has deleted.
	live := uses{}
	for f := range s.Files() {
		live.add(t, f.Path, nil)
	}

	var failures []error
	for _, info := range listed {
		name := strings.TrimPrefix(info.Key, t.Path()+"/")
		if !isOwnData(name) || known.has(info.Key) || live[info.Key] {
			continue
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}

		obsolete, err := isObsolete(ctx, s, &delta.Add{Path: rows.EncodePath(name), Size: info.Size})
		if obsolete && err == nil {
			err = dropUnlessCommitted(ctx, t, known, info.Key)
		}
		if !errors.Is(err, objstore.ErrNotFound) {
			failures = append(failures, err)
		}
	}

	return errors.Join(failures...)
}

// dropUnlessCommitted deletes a file unless a version since the erasure has had it.
func dropUnlessCommitted(ctx context.Context, t *delta.Table, known *knownFiles, key string) error {
	if err := known.catchUp(ctx, t); err != nil {
		return err
	}
	if known.has(key) {
		return nil
	}
	return t.Bucket().Delete(ctx, key)
}

// isOwnData reports whether a name is that of a data file or a change file. Those of a rebuild belong to a table with other versions.
func isOwnData(name string) bool {
	return path.Ext(name) == ".parquet" && (path.Dir(name) == "." || path.Dir(name) == "_change_data")
}

// predates is the strayTest of silver and gold. The commit of a file that was made from a version before the first conflicts with that.
func (l *cutLog) predates(_ context.Context, _ *delta.Snapshot, f *delta.Add) (bool, error) {
	version, ok := lakeformat.IntendedVersion(f.Path)
	return ok && version <= l.first, nil
}

// lateRecords looks for the late uploads of bronze or of the dead letters.
type lateRecords struct {
	*Eraser
	erasure string
	erased  *bronze.Eraser
	known   *knownFiles
	// suspects are the strays that had erased values at the last recheck.
	suspects []string
}

// recheck deletes the appends that the table has overtaken (D2). Nothing proves that other strays are obsolete: the erasure of a column may
// have been lifted, for example. So one that has erased values, and stays until the next recheck, makes the erasure incomplete.
func (l *lateRecords) recheck(ctx context.Context, t *delta.Table) error {
	// The name of a file does not tell whether it is old, so each one that is not known would have to be read.
	logErr := l.known.catchUp(ctx, t) // Files can be reported without the log.

	earlier := l.suspects
	l.suspects = nil

	err := dropStrays(ctx, t, l.known, func(ctx context.Context, s *delta.Snapshot, f *delta.Add) (bool, error) {
		// For an Eraser without records, only the offsets make a file obsolete.
		isOvertaken, err := (&bronze.Eraser{Mark: l.erased.Mark}).Obsolete(ctx, s, f)
		if err != nil {
			return false, err
		}
		if isOvertaken {
			return true, nil
		}

		erased, err := l.erased.Count(ctx, s, f)
		if erased == 0 {
			return false, err
		}

		l.suspects = append(l.suspects, f.Path)
		if !slices.Contains(earlier, f.Path) {
			return false, nil
		}
		return false, l.report(ctx, t, f.Path)
	})
	return errors.Join(logErr, err)
}

// report makes the erasure incomplete because of a file, unless that was done before. An erasure that has not ended owns its receipt.
func (l *lateRecords) report(ctx context.Context, t *delta.Table, file string) error {
	r, err := ReadReceipt(ctx, t.Bucket(), l.erasure)
	if err != nil {
		return err
	}
	place := fmt.Sprintf("the file %s/%s, which arrived after the erasure and is not part of its table: delete it", t.Path(), file)
	if !r.ended() || slices.Contains(r.NotReached, place) {
		return nil
	}

	r.addRemainder(place)
	r.NotReached = append(r.NotReached, place)
	if c, err := l.Cluster.Connector(r.Connector); err == nil { // Otherwise the receipt is all that is left.
		n := r.incompleteNotice(notice.Key{Kind: kindIncomplete, Subject: r.ID}, "Then dismiss the notice.")
		n.Reopens = true
		l.Cluster.Reporter(c.Name, c.Version).Raise(n)
	}
	return put(ctx, t.Bucket(), receiptFolder, r.ID, r)
}
