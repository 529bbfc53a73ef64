package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/backup/lakefiles"
)

// plan is what a run does for one table.
type plan struct {
	*table
	replicator *replicator
	// inLake contains the sizes of the objects in the table's directory.
	inLake map[string]int64
	// first is the version with which the copied log begins, and commit is the hash of the last one.
	first  int64
	commit string
	// replaced reports whether the destination has another table at this path, or another continuation of this one. Equal names then do not
	// imply equal contents.
	replaced bool

	// keep contains the keys of the table in the new backup.
	keep map[string]bool
	// required are the new files of the chosen version. optional are those of older versions, which may expire before they are copied.
	required, optional []lakefiles.File
	changes            []change
	journal            string
}

// prepare makes the plan, and copies the table's log into a journal.
func (p *plan) prepare(ctx context.Context) (err error) {
	p.keep = map[string]bool{}
	p.inLake, err = lakefiles.Sizes(ctx, p.replicator.lake, p.path+"/")
	if err != nil {
		return err
	}

	log, err := p.selectLog()
	if err != nil {
		return err
	}
	if err := p.compare(ctx); err != nil {
		return err
	}

	p.removeConflictingLog()
	if err := p.addRequiredFiles(ctx); err != nil {
		return err
	}

	log = slices.DeleteFunc(log, p.isStored)
	if err := p.addOlderFiles(ctx, log); err != nil {
		return err
	}
	p.changes = append(p.changes, p.replicator.changed(p.merge.Objects)...)
	for _, key := range log {
		p.changes = append(p.changes, change{action: putObject, key: key, fromLake: true})
	}

	p.dropUnusableHint(p.first)
	p.changes = append(p.changes, p.replicator.changed(p.objects)...)
	p.inLake = nil
	if len(p.changes) == 0 {
		return nil
	}

	p.journal, err = p.replicator.writeJournal(ctx, p.changes)
	if err != nil {
		return err
	}
	_, err = p.Table().Confirm(ctx) // it fails if the files that were read belong to a table that has replaced this one
	return err
}

// selectLog returns the sorted keys of the log up to the chosen version. It begins with the oldest version from which there is no gap.
func (p *plan) selectLog() ([]string, error) {
	oldest := p.Version + 1
	for oldest > 0 && p.inLake[lakefiles.CommitKey(p.path, oldest-1)] > 0 {
		oldest--
	}

	var keys []string
	for _, key := range slices.Sorted(maps.Keys(p.inLake)) {
		version, ok := lakefiles.LogVersion(p.path, key)
		if !ok || version < oldest || version > p.Version || strings.HasSuffix(key, ".compacted.json") {
			continue
		}

		if len(keys) == 0 {
			if version > 0 && !strings.HasPrefix(key, lakefiles.VersionPrefix(p.path, version)+".checkpoint.") {
				continue
			}
			p.first = version
		}

		keys = append(keys, key)
		p.keep[key] = true
	}

	if len(keys) == 0 {
		return nil, fmt.Errorf("%w: version %d of %s has expired", errChanged, p.Version, p.path)
	}
	return keys, nil
}

// compare finds out whether the lake's table continues the one in the destination.
func (p *plan) compare(ctx context.Context) error {
	last, err := p.replicator.lake.Get(ctx, lakefiles.CommitKey(p.path, p.Version))
	if err != nil {
		return err
	}

	p.commit = hashOf(last)
	was, known := p.replicator.previous.Tables[p.path]
	if !known || was.ID != p.Metadata.ID {
		p.replaced = known
		return nil
	}
	if was.Version < p.first { // The two logs have no version in common.
		return nil
	}

	common, err := p.replicator.lake.Get(ctx, lakefiles.CommitKey(p.path, was.Version))
	if err != nil && (was.Version <= p.Version || !errors.Is(err, objstore.ErrNotFound)) {
		return err
	}

	p.replaced = hashOf(common) != was.Commit
	if p.replaced && p.replicator.previous.Lake != p.replicator.lake.URL() {
		return fmt.Errorf("%s contains a backup of %s, with changes of %s that are missing from this copy of that lake: %s",
			p.replicator.destination.URL(), p.replicator.previous.Lake, p.path, useEmptyLocation)
	}
	return nil
}

// removeConflictingLog begins the journal by deleting the part of the destination's log that the new one does not continue.
func (p *plan) removeConflictingLog() {
	for _, key := range slices.Backward(p.replicator.storedLogs[p.path]) {
		if version, ok := lakefiles.LogVersion(p.path, key); ok && (p.replaced || version > p.Version) {
			p.changes = append(p.changes, change{action: deleteObject, key: key})
		}
	}
}

// isStored reports whether the destination already has an immutable object.
func (p *plan) isStored(key string) bool {
	size, ok := p.replicator.stored[key]
	return ok && size == p.inLake[key] && !p.replaced
}

// add puts a file of the lake into the backup, and appends it to a list if it can be copied without affecting the previous backup.
func (p *plan) add(list *[]lakefiles.File, key string) {
	size, exists := p.inLake[key]
	if !exists || p.keep[key] {
		return
	}
	p.keep[key] = true

	switch _, taken := p.replicator.stored[key]; {
	case p.isStored(key):
	case taken:
		p.changes = append(p.changes, change{action: putObject, key: key, fromLake: true})
	default:
		*list = append(*list, lakefiles.File{Key: key, Size: size})
	}
}

// addRequiredFiles adds the files of the chosen version.
func (p *plan) addRequiredFiles(ctx context.Context) error {
	files := slices.Clone(p.merge.Tombstones)
	for a := range p.Files() {
		own, err := lakefiles.Of(p.Table(), a.Path, a.Size, a.DeletionVector)
		if err != nil || strings.Contains(a.Path, ":/") || hasPrefix(a.Path, "/", "../") {
			return fmt.Errorf("%s refers to files outside its directory or by absolute paths, so a copy of it would not be readable: rewrite "+
				"that table, or move it out of the lake", p.Table().URL())
		}
		files = append(files, own...)
	}

	for _, f := range files {
		if p.inLake[f.Key] < f.Size {
			return p.explainMissing(ctx, f.Key)
		}
		p.add(&p.required, f.Key)
	}
	return nil
}

// explainMissing returns the error for a file of the chosen version that the lake does not have: it has expired, or the table is damaged.
func (p *plan) explainMissing(ctx context.Context, key string) error {
	newest, err := p.Table().Confirm(ctx)
	if err != nil {
		return err
	}

	for a := range newest.Files() {
		files, _ := lakefiles.Of(p.Table(), a.Path, a.Size, a.DeletionVector) // a file outside the lake is not this one
		if slices.ContainsFunc(files, func(f lakefiles.File) bool { return f.Key == key }) {
			return fmt.Errorf("the lake is damaged, so the backup was not updated: %s is missing or truncated. Run `sluice table fsck %s`", key,
				p.Table().URL())
		}
	}

	return fmt.Errorf("%w: %s is gone", errChanged, key)
}

// addOlderFiles adds the files that earlier runs have copied or that new commits mention, as far as the lake still has them. Any other
// file is not committed yet, and may still be rewritten under its name (D4).
func (p *plan) addOlderFiles(ctx context.Context, newLog []string) error {
	for key := range p.inLake {
		isData := !strings.Contains(key, lakefiles.Log) && !strings.Contains(key, "/"+lakeformat.Own)
		if (isData && p.isStored(key)) || p.isAggregateSegment(key) || hasPrefix(key, p.path+lakefiles.Log+"_sidecars/") {
			p.add(&p.optional, key)
		}
	}

	if len(newLog) == 0 {
		return nil
	}

	from, _ := lakefiles.LogVersion(p.path, newLog[0])
	for c, err := range p.Table().Commits(ctx, from, p.Version) {
		if err != nil {
			return err
		}
		p.addMentioned(c.Actions)
	}

	return ctx.Err()
}

func (p *plan) addMentioned(c *delta.Actions) {
	add := func(path string, vector *dv.Descriptor) {
		files, _ := lakefiles.Of(p.Table(), path, 0, vector) // the chosen version has no files outside the lake
		for _, f := range files {
			p.add(&p.optional, f.Key)
		}
	}

	for _, a := range c.Adds {
		add(a.Path, a.DeletionVector)
	}
	for _, r := range c.Removes {
		add(r.Path, r.DeletionVector)
	}
	for _, x := range c.CDC {
		add(x.Path, nil)
	}
}
