package sinktest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/tableio"
)

// Snapshot returns the newest version of a table, or nil.
func (c *Cluster) Snapshot(path string) *delta.Snapshot {
	return expect.Must(layout.In(c.T.Context(), c.Lake)(path))
}

// WantRows checks the rows of a table, as sorted words. Each has the values of some columns between colons, or by default the id.
func (c *Cluster) WantRows(path, want string, columns ...string) {
	c.T.Helper()

	if len(columns) == 0 {
		columns = []string{"id"}
	}

	var words []string
	if s := c.Snapshot(path); s != nil {
		words = c.rowsOf(s, columns)
	}
	slices.Sort(words)
	expect.Equal(c.T, strings.Join(words, " "), want, path, c.Notices.All())
}

func (c *Cluster) rowsOf(s *delta.Snapshot, columns []string) (words []string) {
	c.T.Helper()

	for batch, err := range rows.Scan(c.T.Context(), s, rows.Options{Columns: columns}) {
		c.Must(err)
		for row := range int(batch.Record.NumRows()) {
			var values []string
			for i, name := range columns {
				of := s.Schema().Fields[s.Schema().Index(name)].Type
				text := columnar.AppendTypedJSON(nil, columnar.ValueAt(batch.Record.Column(i), of, row), of)
				values = append(values, strings.Trim(string(text), `"`))
			}
			words = append(words, strings.Join(values, ":"))
		}
	}

	return words
}

// Edit changes the properties of a table.
func (c *Cluster) Edit(path string, edit func(rebuildlog.Properties)) {
	c.T.Helper()
	c.Must(rebuildlog.Edit(c.T.Context(), c.Snapshot(path).Table(), edit))
}

// Commit moves some txns of a table.
func (c *Cluster) Commit(path string, steps ...tableio.Step) {
	c.T.Helper()

	s := c.Snapshot(path)
	next := s.Table().NewCommit(s)
	for _, step := range steps {
		next.Progress(step.App, step.From, step.To)
	}
	c.Must(next.Do(c.T.Context()).Err)
}

// Reset moves some partitions of a topic back, as an operator can.
func (c *Cluster) Reset(topic string, to map[int32]int64) {
	path := c.Config.ProgressTable(topic)
	c.Commit(path, bronze.ResetSteps(c.Snapshot(path), topic, to)...)
}

// Defer records, as release 0.8 did, that a table does not get some settings until it is rebuilt, and configures them.
func (c *Cluster) Defer(path, settings string) rebuildlog.Changes {
	changes := rebuildlog.Changes{}
	changes.Add(c.Connector().Config, Patch(settings))
	c.Edit(path, func(p rebuildlog.Properties) { p.SetDeferred(changes) })

	for _, topic := range c.Config.Topics {
		offsets, err := layout.In(c.T.Context(), c.Lake)(c.Config.OffsetsTable(topic))
		c.Must(err)
		if offsets == nil || !layout.Of(c.Config, topic).HasManyTables() {
			continue
		}
		if _, isListed := offsets.Txn(lakeformat.TxnDeferred + path); !isListed {
			c.Commit(offsets.Table().Path(), tableio.Step{App: lakeformat.TxnDeferred + path, From: -1})
		}
	}

	c.Configure(settings)
	return changes
}

// Delete deletes the objects whose keys have a prefix, and returns a function that restores them.
func (c *Cluster) Delete(prefix string) (restore func()) {
	ctx, deleted := c.T.Context(), map[string][]byte{}
	for object, err := range c.Lake.List(ctx, prefix, "") {
		c.Must(err)
		deleted[object.Key] = expect.Must(c.Lake.Get(ctx, object.Key))
		c.Must(c.Lake.Delete(ctx, object.Key))
	}

	return func() {
		for key, data := range deleted {
			c.Must(c.Lake.Put(ctx, key, data))
		}
	}
}

// Files returns the keys of a table's data files, from the oldest to the newest.
func (c *Cluster) Files(path string) (files []string) {
	byTime := func(a, b *delta.Add) int { return cmp.Compare(a.ModificationTime, b.ModificationTime) }
	for _, f := range slices.SortedFunc(c.Snapshot(path).Files(), byTime) {
		files = append(files, path+"/"+f.Path)
	}
	return files
}

// Letters returns the dead letters of the sink.
func (c *Cluster) Letters() *deadletter.Letters {
	return expect.Must(new(deadletter.Indexes).Of(c.Lake).Read(c.T.Context(), "c", time.Now()))
}

// EditLetters changes their states.
func (c *Cluster) EditLetters(edit func(*deadletter.State)) {
	expect.Must(new(deadletter.Indexes).Of(c.Lake).Update(c.T.Context(), "c", func(_ *deadletter.Letters, s *deadletter.State) error {
		edit(s)
		return nil
	}))
	time.Sleep(time.Millisecond) // A node does not read them twice at the same instant.
}

// Places returns the set of some words of the form TOPIC/PARTITION@OFFSET.
func Places(words string) deadletter.Set {
	set := deadletter.Set{}
	for word := range strings.FieldsSeq(words) {
		set.Add(expect.Must(apitypes.ParseRecordPlace(word)))
	}
	return set
}

// WantOpenLetters checks the open dead letters, which are sorted words as for Places.
func (c *Cluster) WantOpenLetters(want string) {
	c.T.Helper()

	var words []string
	for place := range c.Letters().Open.Places() {
		words = append(words, place.String())
	}
	slices.Sort(words)
	expect.Equal(c.T, strings.Join(words, " "), want, "the open dead letters")
}

// WantGaps checks the open gaps of a topic, which are sorted words of the form PARTITION:FROM-END.
func (c *Cluster) WantGaps(topic, want string) {
	c.T.Helper()

	var gaps []bronze.Gap
	if s := c.Snapshot(c.Config.ProgressTable(topic)); s != nil {
		gaps = bronze.OpenGaps(s, topic)
	}

	var words []string
	for _, gap := range gaps {
		words = append(words, fmt.Sprintf("%d:%d-%d", gap.Partition, gap.From, gap.End))
	}
	slices.Sort(words)
	expect.Equal(c.T, strings.Join(words, " "), want, "the gaps of "+topic)
}

// StopWriters gives a table the property by which a rebuild stops the partition tasks.
func (c *Cluster) StopWriters(path string) {
	c.Edit(path, func(p rebuildlog.Properties) { p[admin.PropRebuilding] = "another" })
}
