package export

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

// One publication in a catalog may cover many Delta commits. A single Iceberg snapshot for all of them would mix new rows with compacted
// ones, so a stream would miss or repeat some. This file therefore splits the commits into steps, each of which becomes a snapshot with one
// operation.

// operation says what a snapshot has done. Streams read the files of appends, and pass over the others or fail on them.
type operation string

const (
	opAppend    operation = "append"
	opReplace   operation = "replace"
	opDelete    operation = "delete"
	opOverwrite operation = "overwrite"
)

// maxSteps limits the snapshots of one publication. It is reached only if compactions and retention have alternated during an outage.
const maxSteps = 8

// errUnexplained means that the log does not show how the published files have become the present ones by appends, compactions and deletes.
var errUnexplained = errors.New("the changes of the table cannot be told apart")

// fileSet has the URLs of data files and delete files. A vector in a Puffin file and a shared delete file have a digest instead, since
// their URLs depend on the snapshot that writes them.
type fileSet map[string]bool

// step is a snapshot to publish, with the files that the table has after it.
type step struct {
	operation operation
	live      fileSet
}

// changes are the Delta commits between two publications.
type changes struct {
	commits []change
	// began is the time of the first commit, even if the others were not read.
	began time.Time
	// added has the files that the commits have added, by the URLs of their data files and delete files.
	added map[string]*delta.Add
}

// change is a commit that has added or removed files.
type change struct {
	operation      operation
	added, removed []string
}

// isAppended reports whether a table never updates rows, so that streams expect all of them. Bronze and the dead letters are created
// with delta.appendOnly, which retention may set to false.
func isAppended(s *delta.Snapshot) bool {
	_, createdAppendOnly := s.Property(delta.PropAppendOnly)
	return createdAppendOnly || s.PropertyIs(lakeformat.PropAppend)
}

// operationOf classifies a commit that adds or removes files.
func operationOf(c *delta.Actions, appended bool) operation {
	keepsRows := !slices.ContainsFunc(c.Adds, func(f *delta.Add) bool { return f.DataChange }) &&
		!slices.ContainsFunc(c.Removes, func(f *delta.Remove) bool { return f.DataChange })
	addsOldRows := slices.ContainsFunc(c.Adds, func(f *delta.Add) bool { return !f.DataChange })

	var info delta.CommitInfo
	if c.CommitInfo != nil {
		info = *c.CommitInfo
	}

	switch {
	case keepsRows:
		return opReplace
	case len(c.Removes) == 0 && !addsOldRows:
		return opAppend
	case appended && info.Operation == "DELETE": // It may add files, with the rows that stay.
		return opDelete
	case appended && info.OperationParameters["reason"] == "widen": // The same values are written with a wider type.
		return opReplace
	}

	return opOverwrite
}

// urlsOf returns the URL of a data file, followed by that of its delete file if it has a deletion vector.
func (ex *exporter) urlsOf(path, vectorID string) ([]string, error) {
	key, err := ex.table.ObjectKey(path)
	if err != nil {
		return nil, err
	}
	if ex.copyNames != nil {
		key = ex.copyNames.byPath[pathDigest(path)]
	}

	url := ex.target.url(key)
	if vectorID == "" {
		return []string{url}, nil
	}
	id, _ := ex.deletesOf(path, vectorID, url)
	return []string{url, id}, nil
}

// read reads the commits that follow a version, up to the snapshot of ex.
func (c *changes) read(ctx context.Context, ex *exporter, after int64) error {
	if after >= ex.snapshot.Version {
		return nil
	}
	retention := ex.snapshot.FileRetention()
	c.added = map[string]*delta.Add{}

	for commit, err := range ex.table.Commits(ctx, after+1, ex.snapshot.Version) {
		if _, damaged := errors.AsType[*delta.CorruptError](err); damaged || errors.Is(err, delta.ErrVersionNotFound) {
			return errUnexplained
		}
		if err != nil {
			return err
		}

		if c.began.IsZero() {
			c.began = commit.Timestamp
		}
		if len(commit.Adds)+len(commit.Removes) == 0 {
			continue
		}

		op := operationOf(commit.Actions, isAppended(ex.snapshot))
		mayBeVacuumed := len(commit.Removes) > 0 && time.Since(commit.Timestamp) > max(retention.MaxAge, retention.MinAge)
		if op == opOverwrite || mayBeVacuumed {
			return errUnexplained
		}
		if err := c.add(ex, op, commit.Actions); err != nil {
			return err
		}
	}

	return nil
}

func (c *changes) add(ex *exporter, op operation, commit *delta.Actions) error {
	next := change{operation: op}
	for _, f := range commit.Removes {
		urls, err := ex.urlsOf(f.Path, f.DVID())
		if err != nil {
			return err
		}
		next.removed = append(next.removed, urls...)
	}

	for _, f := range commit.Adds {
		if names := ex.copyNames; names != nil {
			names.notePath(names.keyOf(copyName(f)))
		}
		urls, err := ex.urlsOf(f.Path, f.DVID())
		if err != nil {
			return err
		}
		next.added = append(next.added, urls...)

		// The data file must not bring along a delete file that no snapshot needs.
		whole := *f
		whole.DeletionVector = nil
		c.added[urls[0]] = &whole
		if len(urls) > 1 {
			c.added[urls[1]] = f
		}
	}

	c.commits = append(c.commits, next)
	return nil
}

// skipAppended drops the appends of files that are published already, since the last publication has ended after its first step.
func (c *changes) skipAppended(published fileSet) {
	c.commits = slices.DeleteFunc(c.commits, func(commit change) bool { return commit.operation == opAppend && published[commit.added[0]] })
}

// steps returns the snapshots that lead from some files to others. The first has all appended files, even those that were compacted since.
// Each run of compactions or of deletes then makes one more. For example, the commits
//
//	append a, append b, compact a and b into c, append d
//
// become an append of a, b and d, and a replace of a and b with c.
func (c *changes) steps(from, to fileSet) ([]step, error) {
	var appends, others []change
	for _, commit := range c.commits {
		if commit.operation == opAppend {
			appends = append(appends, commit)
		} else {
			others = append(others, commit)
		}
	}

	var steps []step
	live := from
	for _, commit := range slices.Concat(appends, others) {
		last := len(steps) - 1
		switch {
		case last >= 0 && steps[last].operation == commit.operation:
		case len(steps) == maxSteps: // The last step takes all that follows. It deletes rows and adds none.
			steps[last].operation = opDelete
		default:
			live = maps.Clone(live)
			steps = append(steps, step{commit.operation, live})
		}

		if !live.apply(commit) {
			return nil, errUnexplained
		}
	}

	if !maps.Equal(live, to) { // A restore has replaced the log.
		return nil, errUnexplained
	}
	if len(steps) == 0 { // Only the schema or the progress has changed.
		steps = []step{{opAppend, to}}
	}
	return steps, nil
}

// apply changes the set, and reports whether the commit fits it.
func (s fileSet) apply(c change) bool {
	for _, url := range c.removed {
		if !s[url] {
			return false
		}
		delete(s, url)
	}

	for _, url := range c.added {
		if s[url] {
			return false
		}
		s[url] = true
	}
	return true
}
