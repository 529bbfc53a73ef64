package keyindex

import (
	"context"
	"maps"
	"path"
	"regexp"
	"slices"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/record"
)

// Only another writer can duplicate a key. Keys that are twice in memory are noticed as they enter it, and any key when a change looks it
// up. Comparing all others would cost as much as the table is large, so only the rows that other writers have added are looked up.

// ownName matches the results of table.Files.Name. Those of a widening also contain a digest of the original file.
var ownName = regexp.MustCompile(`^[a-z]+(-[0-9a-f]{32})?-\d{20}-[0-9a-f]{32}\.parquet$`)

func hasOwnName(file string) bool { return ownName.MatchString(path.Base(file)) }

// checkBatch is the number of rows that are looked up together.
const checkBatch = 1 << 17

func (k *Index) noteDuplicate(h fold.Hash) {
	list := k.opt.Table.Duplicates()
	*list = append(*list, h)
}

// noteSuspects notes the new files that another writer may have made. If a run has one already, the writer of that has looked at it.
func (c *catchup) noteSuspects(ctx context.Context) error {
	if id := c.opt.Table.Identity(); !id.Keyed() {
		return nil
	}

	var files []uint32
	for _, o := range c.missing {
		f := c.Rows.File(o)
		unknownWriter := !c.covers(fileID(f)) && !hasOwnName(f.Path)
		if c.fresh[o] && (c.since.Foreign || c.unchecked[f.Path] || unknownWriter) {
			files = append(files, o)
		}
	}

	rearranged, err := c.rearrangedFiles(ctx, files)
	if err != nil {
		return err
	}

	for _, o := range files {
		if name := c.Rows.File(o).Path; c.unchecked[name] || !rearranged[name] {
			c.suspects[o] = nil
			c.unchecked[name] = true
		}
	}

	return nil
}

// findDuplicates looks up the suspects.
func (c *catchup) findDuplicates(ctx context.Context) error {
	id := c.opt.Table.Identity()
	if len(c.lake.files) == 0 || !id.Keyed() { // If all rows are in memory, they were compared as they entered it.
		return nil
	}

	var batch []record.Key
	for _, o := range slices.Sorted(maps.Keys(c.suspects)) {
		f, some := c.Rows.File(o), c.suspects[o]
		want := func(row int64) bool { return !f.Gone(row) && (some == nil || some.Contains(uint64(row))) }
		err := c.opt.Table.Files().Keys(ctx, record.NewKeyReader(c.snap.Schema(), id), f.Path, want, func(k *record.Key) error {
			kept := record.Key{Hash: k.Hash, Ended: k.Ended}
			if k.Ended {
				kept.Stamp, _ = fold.Parse(string(k.Stamp.Seq())) // a copy, since the reader reuses its buffers
			}

			batch = append(batch, kept)
			if len(batch) < checkBatch {
				return nil
			}
			full := batch
			batch = batch[:0]
			return c.check(ctx, full)
		})
		if err != nil {
			return err
		}
	}

	return c.check(ctx, batch)
}

// check notes those of some rows that the table has more than once.
func (c *catchup) check(ctx context.Context, rows []record.Key) error {
	if len(rows) == 0 {
		return nil
	}
	defer c.lake.forgetLookups()

	hashes := make([]fold.Hash, len(rows))
	for i := range rows {
		hashes[i] = rows[i].Hash
	}
	if err := c.Prefetch(ctx, hashes); err != nil {
		return err
	}

	for i := range rows {
		if c.duplicated(&rows[i]) {
			c.noteDuplicate(rows[i].Hash)
		}
	}

	c.opt.Progress(0)
	return c.lake.err
}

func (k *Index) duplicated(row *record.Key) bool {
	if row.Ended {
		return len(k.Ended.Marked(row.Hash, row.Stamp, false)) > 1
	}
	entries := 0
	k.Rows.Each(row.Hash, func(index.Entry) bool {
		entries++
		return entries < 2
	})
	return entries > 1
}

// forgetChecked empties the list of unchecked files once their duplicates are removed.
func (k *Index) forgetChecked() {
	if len(k.unchecked) > 0 && len(*k.opt.Table.Duplicates()) == 0 {
		clear(k.unchecked)
		k.dirty = k.dirty || len(k.runs) > 0
	}
}
