package gold

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/worker/tableio"
)

// commit moves the follower to versions of the sources. It commits the rows that differ, together with these versions.
func (m *Maintainer) commit(ctx context.Context, next []*delta.Snapshot, first bool) (Result, error) {
	f, sourceVersions := m.follower, versionsOf(next)
	if err := m.checkVisible(f.snap, sourceVersions); err != nil {
		return noCommit, err
	}

	c := m.table.NewCommit(f.snap)
	c.ReadsTable()
	d := &difference{follower: f, maxRows: m.MaxRows, file: f.addFile(""), gone: map[uint32]*roaring64.Bitmap{}}
	if key, ok := f.view.Key(); ok && !first && f.snap.PropertyIs(delta.PropEnableCDF) {
		d.changeData = &changeData{key: key}
	}

	dropped := f.damaged
	f.damaged = nil
	if !f.snap.Schema().Equal(f.query.Schema()) { // no row can stay, since a table can keep its files only with their columns
		dropped = slices.Collect(f.snap.Files())
	}

	for _, file := range dropped {
		n, _ := file.LiveRecords()
		d.deleted += n
		c.Remove(file)
	}

	f.isWhole = false
	if err := m.write(ctx, c, d, next); err != nil {
		return noCommit, err
	}
	f.isWhole = true

	result := Result{Version: -1, Added: d.added, Deleted: d.deleted, Rows: f.rows}
	described := m.describe(c, f.snap, f.query.Schema(), sourceVersions)
	isRebuilt := addRebuilds(c, next, described, first)
	markHidden(c, next)
	if !described && !isRebuilt && result.Added+result.Deleted == 0 && len(dropped) == 0 {
		delete(f.files, d.file)
		m.reflectedVersions = sourceVersions
		return result, nil // the versions are written down with the next change, or by idle
	}

	if err := cdf.Complete(ctx, c); err != nil {
		return noCommit, err
	}

	m.addProgress(c, f.snap, sourceVersions)
	c.Info(delta.CommitInfo{Operation: "WRITE"})
	m.Crash("gold-written")
	result, err := m.runCommit(ctx, c, result)
	if err == nil {
		m.reflectedVersions = sourceVersions
		m.Crash("gold-committed")
	}
	return result, err
}

// describe stores the query and its sources in the table's properties, together with the columns, and reports whether
// any of that has changed.
func (mt *Maintainer) describe(c *delta.Commit, base *delta.Snapshot, sc schema.Schema, sourceVersions versions) bool {
	text, err := json.Marshal(mt.originsOf(base, sourceVersions))
	if err != nil {
		panic(err) // texts and numbers always encode
	}

	query, _ := base.Property(propQuery)
	sources, _ := base.Property(propSources)
	writer, _ := base.Property(propWriter)
	path, _ := base.Property(propPath)
	star, _ := base.Property(propStar)
	feeds := !mt.ChangeDataFeed || base.PropertyIs(delta.PropEnableCDF) // a table keeps its change data feed
	sameQuery := query == mt.Query && sources == string(text) && star == mt.starColumns.text()
	sameWriter := writer == mt.Connector && path == mt.Path
	if sameQuery && sameWriter && feeds && computedIn(base) == mt.dialect && sameColumns(base.Schema(), sc) {
		return false
	}

	m := base.Metadata.Clone()
	if m.Configuration == nil {
		m.Configuration = map[string]string{}
	}

	m.Configuration[propQuery], m.Configuration[propSources] = mt.Query, string(text)
	m.Configuration[propWriter], m.Configuration[propPath] = mt.Connector, mt.Path
	delete(m.Configuration, propDialect)
	if mt.dialect != sql.Sluice {
		m.Configuration[propDialect] = string(mt.dialect)
	}

	delete(m.Configuration, propStar)
	if len(mt.starColumns) > 0 {
		m.Configuration[propStar] = mt.starColumns.text()
	}
	if !feeds {
		m.Configuration[delta.PropEnableCDF] = "true"
	}

	m.SchemaString = schema.Schema{Fields: tableio.KeepComments(sc.Fields, base.Schema().Fields)}.String()
	c.SetMetadata(m)
	return true
}

// sameColumns reports whether two schemas are equal, and agree on what the metadata says about their values.
func sameColumns(a, b schema.Schema) bool {
	return a.Equal(b) && slices.EqualFunc(a.Fields, b.Fields, func(x, y schema.Field) bool {
		was, _ := pgcolumn.Decode(x.Metadata[pgcolumn.MetaKey])
		now, _ := pgcolumn.Decode(y.Metadata[pgcolumn.MetaKey])
		return sql.HasNumbers(x) == sql.HasNumbers(y) && reflect.DeepEqual(was, now)
	})
}

// originsOf returns the sources at some versions, in the form for the table that continues base.
func (m *Maintainer) originsOf(base *delta.Snapshot, sourceVersions versions) map[string]origin {
	old, out := origins(base), map[string]origin{}
	for path, v := range sourceVersions {
		o := old[path]
		if o.ID != v.ID {
			o = origin{ID: v.ID}
			if n, ok := base.Txn(AppID(m.Connector, path)); ok {
				o.Base = n + 1
			}
		}
		out[path] = o
	}

	return out
}

// addProgress moves the txn of each source with a new version, and makes the commit depend on the others. The clock is like a
// source. Sources that the query no longer reads keep their txn, which has no meaning any more.
func (m *Maintainer) addProgress(c *delta.Commit, base *delta.Snapshot, sourceVersions versions) {
	for path, o := range m.originsOf(base, sourceVersions) {
		progress := o.Base + sourceVersions[path].Number
		moveTxn(c, base, AppID(m.Connector, path), progress)
		if m.follower.isResumable {
			moveTxn(c, base, resumableID(m.Connector, path), progress)
		}
	}

	if m.usesClock {
		moveTxn(c, base, clockID(m.Connector), m.clock.Unix())
	}
}

func moveTxn(c *delta.Commit, base *delta.Snapshot, id string, to int64) {
	switch from, ok := base.Txn(id); {
	case !ok:
		c.Progress(id, -1, to)
	case from == to:
		c.Expect(id, from)
	default:
		c.Progress(id, from, to)
	}
}

// runCommit commits on the follower's version of the table, and moves the follower to the new one.
func (m *Maintainer) runCommit(ctx context.Context, c *delta.Commit, result Result) (Result, error) {
	out := c.Do(ctx)
	if out.Kind != delta.Committed { // if the outcome is unknown, the next Step reads it from the table
		m.Close()
		return noCommit, out.Err
	}

	result.Version, m.flushedAt = out.Version, m.Now()
	if s := m.table.Cached(); s.Version == c.Base().Version+1 {
		m.follower.moveTo(s)
	} else { // another commit came in between, which may have moved rows
		m.Close()
	}

	return result, nil
}
