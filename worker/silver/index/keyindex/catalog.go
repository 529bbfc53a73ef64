package keyindex

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
	"uuid"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/index/runs"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// catalog is what an Index knows of the runs of its table.
type catalog struct {
	runs       []*run
	definition runs.Definition
	// covered has the place of each source. If several runs have it, the first counts.
	covered map[runs.SourceID]place
	// rejected has the IDs of the manifest's runs that are damaged. distrusts means that all of the next manifest's are.
	rejected  map[string]bool
	distrusts bool
	// unchecked has the paths of the files whose duplicates may not have been removed yet.
	unchecked map[string]bool

	// seen is the ID of the last manifest that was read or written, and sent that of one whose write may have succeeded.
	seen, sent string
	// dirty reports whether the manifest must be written.
	dirty bool
	// overruled is 1 + the version at which another writer was last found to have replaced the manifest.
	overruled int64
	// sweepAt is when to look for objects that nothing refers to; zero if there are none.
	sweepAt time.Time
}

// run is a run, and whether the lake is known to have it.
type run struct {
	*runs.Run
	uploaded bool
}

// place is a source of a run.
type place struct {
	run    *run
	source int
}

func fileID(f *index.File) runs.SourceID {
	return runs.SourceID{Name: f.Path, Size: f.Size, Count: f.Rows}
}

func segmentID(g mergestate.Segment) runs.SourceID {
	return runs.SourceID{Name: g.Name, Size: g.Size, Count: g.Count, Segment: true, NewestMs: g.NewestMs}
}

func (k *Index) segments() []mergestate.Segment {
	st, _ := k.opt.Table.MergeState()
	return st.Segments
}

func (c *catalog) covers(id runs.SourceID) bool { return c.covered[id].run != nil }

// setRuns replaces the list of runs, and closes those that it lacks. If the lake loses a run by that, bind or Follow must follow.
func (c *catalog) setRuns(list []*run) {
	for _, r := range c.runs {
		if !slices.Contains(list, r) {
			r.Close()
		}
	}

	c.runs, c.covered = list, map[runs.SourceID]place{}
	for _, r := range slices.Backward(list) {
		for i := range r.Sources {
			c.covered[r.Sources[i].SourceID] = place{r, i}
		}
	}
}

// dropRuns removes the runs that drop accepts, and reports whether there were any.
func (c *catalog) dropRuns(drop func(*run) bool) bool {
	if !slices.ContainsFunc(c.runs, drop) {
		return false
	}
	c.setRuns(slices.DeleteFunc(slices.Clone(c.runs), drop))
	c.dirty = true
	return true
}

// wanted returns the sources whose entries are needed, or soon will be.
func (k *Index) wanted() map[runs.SourceID]bool {
	all := map[runs.SourceID]bool{}
	maps.Copy(all, k.expected)
	maps.Copy(all, k.lake.segments)
	k.Rows.Ordinals(func(_ uint32, f *index.File) { all[fileID(f)] = true })
	for _, g := range k.segments() {
		all[segmentID(g)] = true
	}
	return all
}

// usage returns the number of rows and tombstones of the wanted sources that r is the place of, and of its other sources.
func (c *catalog) usage(r *run, wanted map[runs.SourceID]bool) (used, unused int64) {
	for i := range r.Sources {
		if id := r.Sources[i].SourceID; wanted[id] && c.covered[id].run == r {
			used += max(id.Count, 1)
		} else {
			unused += max(id.Count, 1)
		}
	}
	return used, unused
}

// dropUnusable removes the runs that are damaged, or whose hashes were computed in another way. It reports whether there were any.
func (k *Index) dropUnusable() bool {
	if len(k.runs) == 0 && len(k.jobs) == 0 {
		return false
	}

	now := k.define()
	holds := k.definition.Holds(&now)
	k.definition = now
	if !holds {
		k.cancelJobs()
		return k.dropRuns(func(*run) bool { return true })
	}

	for _, r := range k.runs {
		if !r.Damaged() {
			continue
		}
		k.rejected[r.ID] = true
		k.cancelLoad()
		if !k.opt.Follower { // For a follower, this usually means that the owner has replaced the run.
			k.opt.Log.Warn("a run of the key index is missing or damaged; reading its files again", "run", r.ID, "entries", r.Entries)
		}
	}

	return k.dropRuns(func(r *run) bool { return k.rejected[r.ID] })
}

// define returns what the entries of the table depend on.
func (k *Index) define() runs.Definition {
	snap, id := k.opt.Table.Files().Snap, k.opt.Table.Identity()
	sch := snap.Schema()
	columns := evolve.New(sch, evolve.Policy{})
	d := runs.Definition{
		Table:   snap.Metadata.ID,
		History: k.opt.Table.History(),
		Keys:    id.Keys,
		Rescues: sch.Index(lakeformat.ColRescued) >= 0,
	}

	hashed := func(c *evolve.Column) {
		physical := delta.PhysicalName(&sch.Fields[sch.Index(c.Name)])
		d.Columns = append(d.Columns, fmt.Sprintf("%q %q %s", c.Source, physical, hashedAs(c.Type)))
	}

	if keyhash.In(sch) { // Release 0.10 ignores the column, so neither release may use the runs of the other.
		d.Keys = append(slices.Clip(d.Keys), lakeformat.ColKeyHash)
	}

	if id.Keyed() {
		for _, key := range id.Keys {
			if i := columns.BySource(key); i >= 0 {
				hashed(&columns.Source[i])
			} else {
				d.Columns = append(d.Columns, "")
			}
		}
		return d
	}

	d.Inserted = id.Inserted
	d.ComparesJSON = id.ComparesJSON
	for i := range columns.Source {
		if c := &columns.Source[i]; !slices.Contains(id.Inserted, c.Source) {
			hashed(c)
			d.Types = append(d.Types, fmt.Sprintf("%q %s", c.Name, c.Type))
		}
	}

	for _, t := range id.Topics {
		d.Topics = append(d.Topics, fmt.Sprintf("%q %q %t", t.Name, t.Table, t.Apart))
	}
	return d
}

// hashedAs returns a text that is equal for types whose values have the same hashes.
func hashedAs(t schema.Type) string {
	switch t.Kind {
	case schema.Byte, schema.Short, schema.Integer, schema.Long:
		return "integer"
	}
	return t.String()
}

// readManifest returns the manifest of the table. One that is damaged counts as empty.
func (k *Index) readManifest(ctx context.Context) (*runs.Manifest, error) {
	m, err := k.opt.Folder.ReadManifest(ctx)
	if errors.Is(err, runs.ErrDamaged) {
		k.opt.Log.Warn("the list of the key index's runs cannot be used; they are written anew", "error", err)
		return m, nil
	}
	return m, err
}

// isOwn reports whether a manifest is the one that the catalog knows.
func (c *catalog) isOwn(m *runs.Manifest) bool {
	wasSent := m.ID != "" && m.ID == c.sent // A write that seemed to fail may have succeeded.
	return m.ID == c.seen || wasSent
}

// adopt puts the runs of a manifest before those that the Index has besides. Whoever wrote it may have deleted those from the lake.
func (k *Index) adopt(m *runs.Manifest) {
	k.definition = k.define()
	if !m.Definition.Holds(&k.definition) {
		m.Runs = nil
	}

	var list []*run
	rejected := map[string]bool{}
	for _, d := range m.Runs {
		if k.distrusts || k.rejected[d.ID] {
			rejected[d.ID] = true
		} else if i := slices.IndexFunc(k.runs, func(r *run) bool { return r.ID == d.ID }); i >= 0 {
			list = append(list, k.runs[i])
			k.runs[i].uploaded = true
		} else {
			list = append(list, &run{k.opt.Folder.Open(d), true})
		}
	}

	for _, r := range k.runs {
		if !slices.Contains(list, r) {
			r.uploaded = r.uploaded && k.isOwn(m)
			list = append(list, r)
		}
	}

	for _, path := range m.Unchecked {
		k.unchecked[path] = true
	}

	k.setRuns(list)
	k.rejected, k.distrusts = rejected, false
	k.seen, k.sent = m.ID, ""
	k.dirty = k.dirty || len(rejected) > 0
	if m.ID != "" {
		k.scheduleSweep()
	}
}

func (c *catalog) manifest() *runs.Manifest {
	m := &runs.Manifest{ID: uuid.New().String(), Definition: c.definition, Unchecked: slices.Sorted(maps.Keys(c.unchecked))}
	for _, r := range c.runs {
		if r.uploaded {
			m.Runs = append(m.Runs, r.Descriptor)
		}
	}
	return m
}

// publish writes the manifest if it has changed. It first takes up what an erasure or another owner has written, and then waits for the
// next commit before it uploads any run again, since its sources may have been erased.
func (k *Index) publish(ctx context.Context) error {
	if !k.dirty || k.opt.Follower {
		return nil
	}

	stored, err := k.readManifest(ctx)
	if err != nil {
		return err
	}
	if !k.isOwn(stored) || k.distrusts {
		k.adopt(stored)
		k.overruled = k.Rows.Version + 1
	}

	k.seen = stored.ID
	m := k.manifest()
	k.sent = m.ID
	if err := k.opt.Folder.WriteManifest(ctx, m); err != nil {
		return err
	}

	k.seen, k.sent, k.dirty = m.ID, "", false
	if len(m.Runs) == 0 {
		k.seen = ""
	}
	k.deleteReplaced(stored, m) // only now, so that a node which misses one of them finds its successor in the manifest
	k.scheduleSweep()
	return nil
}

// sweepEvery is the time between two looks for objects that nothing refers to.
const sweepEvery = 10 * time.Minute

func (k *Index) scheduleSweep() {
	if k.sweepAt.IsZero() {
		k.sweepAt = k.opt.Now().Add(sweepEvery)
	}
}
