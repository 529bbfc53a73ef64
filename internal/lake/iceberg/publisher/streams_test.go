package publisher

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

// createAppended creates a table that streams read, with more properties as pairs of names and values.
func (w *world) createAppended(properties ...string) *source {
	return w.create("silver/clicks").alter(func(m *delta.Metadata) {
		m.Configuration["sluice.append"] = "true"
		for pair := range slices.Chunk(properties, 2) {
			m.Configuration[pair[0]] = pair[1]
		}
	})
}

// rewrite replaces the files with fewer than 1000 rows by one with their rows.
func (t *source) rewrite(edit func(*delta.Commit)) *source {
	var small []*delta.Add
	var n int64
	for f := range t.Cached().Files() {
		if live, _ := f.LiveRecords(); live < 1000 {
			small = append(small, f)
			n += live
		}
	}

	merged := t.write(int(n))
	return t.commit(func(c *delta.Commit) {
		for _, f := range small {
			c.Remove(f)
		}
		c.Append(merged)
		edit(c)
	})
}

func (t *source) compact() *source { return t.rewrite(func(c *delta.Commit) { c.Rearrange() }) }

// expireRows removes all files, as retention does.
func (t *source) expireRows() *source {
	return t.commit(func(c *delta.Commit) {
		for f := range c.Base().Files() {
			c.Remove(f)
		}
		c.Info(delta.CommitInfo{Operation: "DELETE"})
	})
}

// since returns the operations and the added records of the snapshots that follow one. Like Iceberg's incremental scan, it fails unless
// that is the parent of an ancestor of the current snapshot.
func (t *source) since(position int64) string {
	m := t.entry()
	var steps []string
	for m.SnapshotID != position {
		s := m.Current()
		if s.ID == 0 {
			return "fails"
		}
		steps = slices.Insert(steps, 0, s.Summary["operation"]+" "+s.Summary["added-records"])
		m.SnapshotID = s.ParentID
	}

	return strings.Join(steps, ", ")
}

var urlInLake = regexp.MustCompile(root + `/([\w/.-]+?\.(?:avro|parquet))`)

// keysIn returns the keys that a manifest or a manifest list refers to.
func (w *world) keysIn(key string) (keys []string) {
	w.Helper()
	file, err := w.lake.Get(w.Context(), key)
	w.must(err)

	marker := file[len(file)-16:]
	block := bytes.NewReader(bytes.Split(file, marker)[1])
	for range 2 { // The block begins with the number of its records and its size.
		_, _ = binary.ReadVarint(block)
	}

	records, _ := io.ReadAll(flate.NewReader(block))
	for _, match := range urlInLake.FindAllSubmatch(records, -1) {
		keys = append(keys, string(match[1]))
	}
	return keys
}

func (w *world) manifestsOf(s icebergrest.Snapshot) []string {
	w.Helper()
	return w.keysIn(strings.TrimPrefix(s.ManifestList, root+"/"))
}

// wantReadable checks that all snapshots have their manifests, and that appends have their data files.
func (t *source) wantReadable() {
	t.w.Helper()
	for _, s := range t.entry().Snapshots {
		for i, manifest := range t.w.manifestsOf(s) {
			for _, key := range t.w.keysIn(manifest) {
				if _, err := t.w.lake.Stat(t.w.Context(), key); err != nil && i == 0 && s.Summary["operation"] == "append" {
					t.w.Fatalf("the snapshot %v lacks %s", s.Summary, key)
				}
			}
		}
	}
}

func TestStreamsGetEachRowOnceOrFail(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*source)
		want   string
	}{
		"appends":             {func(s *source) { s.add(2).add(3) }, "append 5"},
		"compacted appends":   {func(s *source) { s.add(2).compact().add(3).compact().add(4) }, "append 9, replace 6"},
		"only a compaction":   {func(s *source) { s.compact() }, "replace 1"},
		"retention":           {func(s *source) { s.add(2).compact().expireRows().add(3) }, "append 5, replace 3, delete 0"},
		"rows are updated":    {func(s *source) { s.add(2).rewrite(func(*delta.Commit) {}) }, "fails"},
		"a column is retyped": {func(s *source) { s.add(2).setColumns(column("id", schema.String)) }, "fails"},
		"an erasure": {func(s *source) {
			s.add(2).alter(func(m *delta.Metadata) { m.Configuration[delta.PropHistoryDropped] = "now" })
		}, "fails"},
		"the commits have expired": {func(s *source) {
			s.add(2).compact().add(1)
			_, err := s.Checkpoint(s.w.Context(), s.Cached(), delta.CheckpointOptions{})
			s.w.must(err)
			s.w.remove(fmt.Sprintf("%s/_delta_log/%020d.json", s.Path(), s.Cached().Version-2))
		}, "fails"},
		"a long outage": {func(s *source) {
			for range 10 {
				s.add(2).compact().expireRows()
			}
		}, "append 20, replace 3, delete 0, replace 2, delete 0, replace 2, delete 0, delete 0"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(w *world) {
				clicks := w.createAppended().add(1)
				w.settle()
				position := clicks.entry().SnapshotID

				w.Close() // Another node takes over.
				c.change(clicks)
				w.settle()
				if got := clicks.since(position); got != c.want {
					w.Errorf("the stream gets %q, want %q", got, c.want)
				}

				rows, _ := clicks.Cached().NumRecords()
				wantSummary(w, clicks.entry().Current().Summary, "total-records", strconv.FormatInt(rows, 10))
				clicks.wantReadable()
			})
		})
	}
}

func TestSnapshotsStayForADayAndShareManifests(t *testing.T) {
	simulate(t, func(w *world) {
		clicks := w.createAppended().add(1000)
		w.settle()
		large := w.manifestsOf(clicks.entry().Current())[0]
		position := clicks.entry().SnapshotID

		for range 30 {
			clicks.add(1)
			w.pass(time.Hour)
			if manifests := w.manifestsOf(clicks.entry().Current()); len(manifests) > 10 {
				w.Fatalf("the manifests are %q", manifests)
			}
			if len(clicks.entry().Snapshots) == 5 && !slices.Contains(w.manifestsOf(clicks.entry().Current()), large) {
				w.Fatal("an unchanged manifest was written again")
			}
		}

		if n := len(clicks.entry().Snapshots); n < 24 || n > 26 || clicks.since(position) != "fails" {
			w.Errorf("after 30 hours, the entry has %d snapshots", n)
		}
		clicks.wantReadable()

		w.must(w.catalog.Update("silver.clicks", object{
			"action":  "set-properties",
			"updates": object{"history.expire.max-snapshot-age-ms": "1000"},
		}))

		w.pass(3 * time.Hour)
		clicks.wantCurrent(1)
		clicks.wantReadable()
		if files := w.keys("silver/clicks/" + lakeformat.PublishedFolder); len(files) != 1+len(w.manifestsOf(clicks.entry().Current())) {
			w.Errorf("one snapshot has the files %q", files)
		}
	})
}

func TestCompactionsLeaveALargeManifestAlone(t *testing.T) {
	simulate(t, func(w *world) {
		clicks := w.createAppended()
		for range 110 {
			clicks.add(1000)
		}
		clicks.add(1)
		w.settle()

		var large []string
		for range 3 {
			clicks.add(1).compact()
			w.settle()
			for _, key := range w.manifestsOf(clicks.entry().Current()) {
				if len(w.keysIn(key)) >= 110 {
					large = append(large, key)
				}
			}
		}

		if len(large) != 3 || len(slices.Compact(large)) != 1 {
			w.Errorf("the large manifests are %q", large)
		}
	})
}

func TestSnapshotsExpireBeforeTheirFiles(t *testing.T) {
	for want, properties := range map[string][]string{
		"about 20 minutes back, instead of 24 hours, because older snapshots are removed. Raise versions.max": {delta.PropVersionsMax, "5"},
		"about 50 minutes back": {delta.PropVersionsRetention, "3600000"},
	} {
		simulate(t, func(w *world) {
			clicks := w.createAppended(properties...)
			for range 25 {
				clicks.add(1).compact()
				_, err := clicks.Checkpoint(w.Context(), clicks.Cached(), delta.CheckpointOptions{})
				w.must(err)
				w.pass(4 * time.Minute)

				_, err = vacuum.Expire(w.Context(), clicks.Cached(), clicks.Cached().FileRetention(), time.Now())
				w.must(err)
				clicks.wantReadable()
			}

			if text := describeHistories(w.observations().short)["shop"]; !strings.Contains(text, want) {
				w.Errorf("the notice is %q, want %q", text, want)
			}
		})
	}
}

func TestValidThroughWaitsForTheSlowestPartition(t *testing.T) {
	simulate(t, func(w *world) {
		columns := schema.Schema{Fields: []schema.Field{
			column("partition", schema.Integer), column("offset", schema.Long), column("kafka_timestamp", schema.Timestamp),
		}}
		table, err := delta.Create(w.Context(), w.lake, "bronze/clicks", delta.CreateOptions{Schema: columns})
		w.must(err)
		bronze := &source{w, table}
		receive := func(partition, second int64) {
			s, b := bronze.Cached(), columnar.NewBuilder(columns)
			b.AppendInt(0, partition)
			b.AppendInt(1, s.Version)
			b.AppendInt(2, second*1e6)
			records := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
			f, err := rows.WriteFile(w.Context(), s, fmt.Sprint(s.Version, ".parquet"), columns, records, rows.WriteOptions{})
			w.must(err)
			bronze.commit(func(c *delta.Commit) {
				c.Append(f)
				progress(c, fmt.Sprint("sluice/shop/clicks/", partition), s.Version+1)
			})
		}

		w.target.Inputs = &export.Inputs{
			Topics: []export.Topic{{Name: "clicks", Bronze: "bronze/clicks", Partitions: 2}},
			Merged: func(s *delta.Snapshot) map[string]int64 {
				version, _ := s.Txn("merged")
				return map[string]int64{"bronze/clicks": version}
			},
		}

		clicks := w.createAppended()
		merge := func(version int64, want string) {
			w.Helper()
			position := len(clicks.entry().Snapshots)
			clicks.add(1).compact().commit(func(c *delta.Commit) { progress(c, "merged", version) })
			w.settle()
			for _, s := range clicks.entry().Snapshots[position:] {
				wantSummary(w, s.Summary, "kafka.connect.valid-through-ts", want)
			}
		}

		receive(0, 30)
		receive(1, 10)
		merge(1, "") // The second partition is in bronze only.
		merge(2, "1970-01-01T00:00:10.000Z")
		receive(0, 40)
		merge(3, "1970-01-01T00:00:10.000Z")
		w.Close()
		receive(1, 50)
		merge(4, "1970-01-01T00:00:40.000Z")

		// The timestamp of a wrong clock counts only until the partition's next record.
		receive(0, 9000)
		merge(5, "1970-01-01T00:00:50.000Z")
		receive(0, 60)
		receive(1, 70)
		merge(7, "1970-01-01T00:01:00.000Z")
	})
}

func progress(c *delta.Commit, name string, to int64) {
	from, ok := c.Base().Txn(name)
	if !ok {
		from = -1
	}
	c.Progress(name, from, to)
}
