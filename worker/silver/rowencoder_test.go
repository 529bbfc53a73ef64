package silver_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/table/progress"
)

// contributor is a node that appends one partition of the topic t to a shared table.
type contributor struct {
	*sink
	merger    *silver.Merger
	partition int32
	next      int64
	// encoded counts the records that no merge has seen.
	encoded int
}

// chunk is some records that a contributor has encoded and uploaded.
type chunk struct {
	batches []silver.Batch
	files   *silver.Encoded
}

// contribute opens a table in a lake with the settings and the decoder of x.
func (x *sink) contribute(lake objstore.Bucket, partition int32) *contributor {
	x.t.Helper()
	merger, err := silver.Open(x.t.Context(), silver.Options{
		Bucket:      lake,
		Path:        "silver/t",
		Connector:   x.conf.Name,
		Config:      x.conf,
		Role:        silver.Contributor,
		Writer:      fmt.Sprint(partition),
		Maintenance: compact.Options{Manual: true},
		DeadLetters: func(_ context.Context, letters []connectors.DeadLetter) error {
			x.letters = append(x.letters, letters...)
			return nil
		},
	})

	x.must(err)
	return &contributor{sink: x, merger: merger, partition: partition}
}

// decode returns the changes of the next records.
func (c *contributor) decode(values ...string) (records [][]connectors.Change) {
	for _, value := range values {
		records = append(records, c.eventAt(c.partition, c.next, value))
		c.next++
	}
	return records
}

func (c *contributor) encode(records [][]connectors.Change) chunk {
	c.t.Helper()
	_, err := c.merger.Refresh(c.t.Context())
	c.must(err)

	var rowEncoders []*silver.RowEncoder
	if layout := c.merger.Layout("t"); layout != nil {
		rowEncoders = append(rowEncoders, layout.NewRowEncoder(c.partition))
	}

	batch := silver.Batch{ProgressKey: progress.AppendedKey("t", c.partition), Version: c.next}
	for _, changes := range records {
		needsMerge := true
		for _, encoder := range rowEncoders {
			needsMerge, err = encoder.Add(changes)
			c.must(err)
		}

		if needsMerge {
			batch.Changes = append(batch.Changes, changes...)
		} else {
			c.encoded++
		}
	}

	files, err := silver.Encode(c.t.Context(), rowEncoders)
	c.must(err)
	c.must(files.Upload(c.t.Context()))
	return chunk{[]silver.Batch{batch}, files}
}

func (c *contributor) commit(ch chunk) error {
	_, err := c.merger.Append(c.t.Context(), ch.batches, ch.files)
	return err
}

func (c *contributor) append(values ...string) {
	c.t.Helper()
	c.must(c.commit(c.encode(c.decode(values...))))
}

func (c *contributor) setTableProperty(name, value string) {
	c.t.Helper()
	s := c.newest()
	metadata := s.Metadata.Clone()
	metadata.Configuration[name] = value

	change := s.Table().NewCommit(s)
	change.SetMetadata(metadata)
	c.must(change.Do(c.t.Context()).Err)
}

const visitSchema = `{"type":"record","name":"Visit","fields":[{"name":"id","type":"long"},{"name":"page","type":"string","default":"/"},
{"name":"geo","type":{"type":"record","name":"Geo","fields":[{"name":"city","type":["null","string"]}]}}]}`

func TestEncodedRowsEqualMergedRows(t *testing.T) {
	t.Parallel()
	view := func(i int) string {
		return fmt.Sprintf(`{"id":%d,"page":"/%d","at":"2999-01-0%dT10:00:00Z","geo":{"lat":%[2]d.5},"tags":["a"]}`, i, i%7, 1+i%3)
	}
	unusual := []string{`{"id":"text"}`, `{"id":1,"at":"soon"}`, `{"id":null,"at":"2001-01-01T00:00:00Z"}`, `{"id":2,"page":""}`,
		strings.Replace(view(1), "2999", "2001", 1), strings.Replace(view(1), "1.5", `"north"`, 1), strings.Replace(view(1), "1", "true", 1)}

	for name, test := range map[string]struct {
		settings, file, schema string
		value                  func(i int) string
		records                int
	}{
		"a backlog":  {records: 5000},
		"days":       {settings: "silver.partition.by=day(at) silver.retention.ms=1000000 silver.compatibility=full"},
		"by a value": {settings: "silver.partition.by=page silver.filter=after.id!=150"},
		"by two values": {
			settings: "silver.partition.by=day(at),odd",
			value: func(i int) string {
				return fmt.Sprintf(`{"id":%d,"odd":%t,"at":"2999-01-0%dT10:00:00Z"}`, i, i%2 == 1, 1+i%3)
			},
		},
		"unusual elements": {
			settings: "format.append.split=array",
			value: func(i int) string {
				elements := []string{view(i), view(i + 1), view(i + 2)}
				if i%50 == 49 {
					elements[i%3] = `{"id":"text"}`
				}
				return "[" + strings.Join(elements, ",") + "]"
			},
		},
		"masks":   {settings: "silver.columns.mask=page silver.columns.mask.salt=0123456789abcdef silver.columns.exclude=tags"},
		"structs": {settings: "silver.json.nested=struct format.append.metadata=offset silver.columns.types=at:timestamp"},
		"arrays":  {settings: "format.append.split=array", value: func(i int) string { return "[" + view(i) + "," + view(i+1) + "]" }},
		"Avro":    {file: "v.avsc", schema: visitSchema, value: func(i int) string { return string(byte(i%64*2)) + "\x04/a\x02\x02b" }},
		"Protobuf": {
			file:   "v.proto",
			schema: fmt.Sprintf(personSchema, "Person", "mail", "zip"),
			value:  func(i int) string { return "\x08" + string(byte(i%100+1)) + "\x12\x01a\x1a\x03\x0a\x01b" },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			settings := append(strings.Fields(test.settings), appendFormat)
			x := newSink(t, settings...)
			if test.file != "" {
				x.writes(test.file, test.schema, settings...)
			}

			var values []string
			for i := range cmp.Or(test.records, 200) {
				if test.value != nil {
					values = append(values, test.value(i))
				} else {
					values = append(values, view(i))
				}
			}

			if test.value == nil {
				values = slices.Insert(values, 100, unusual...)
			}

			lake := mem.New("other")
			c := x.contribute(lake, 0)
			for _, part := range [][]string{values[:10], values[10:]} {
				records := c.decode(part...)
				c.must(c.commit(c.encode(records)))
				x.merge(slices.Concat(records...)...)
			}

			if got, want := canonicalRows(t, lake, "silver/t"), canonicalRows(t, x.b, "silver/t"); !slices.Equal(got, want) {
				t.Errorf("%d rows such as %s, want %d such as %s", len(got), got[len(got)-1], len(want), want[len(want)-1])
			}
			if c.encoded < len(values)-20 {
				t.Errorf("only %d of %d records were encoded without a merge", c.encoded, len(values))
			}
		})
	}
}

// twoContributors returns the writers of two partitions of a table that has one row of each.
func twoContributors(t *testing.T, settings ...string) (a, b *contributor, hooks *storetest.Bucket) {
	t.Helper()
	x := newSink(t, append(settings, appendFormat)...)
	hooks = storetest.Wrap(x.b)
	a, b = x.contribute(hooks, 0), x.contribute(x.b, 1)
	a.append(`{"n":0}`)
	b.append(`{"n":0}`)
	return a, b, hooks
}

func TestEncodedRowsAreCommittedOnlyWhileTheyFit(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		meanwhile func(other *contributor)
		want      error
		rows      int
	}{
		"a new column":                  {func(other *contributor) { other.append(`{"n":1,"m":1}`) }, nil, 6},
		"a wider type":                  {func(other *contributor) { other.append(`{"n":1.5}`) }, silver.ErrOutdated, 3},
		"a new column and a wider type": {func(other *contributor) { other.append(`{"n":1.5,"m":1}`) }, silver.ErrOutdated, 3},
		"a new property":                {func(other *contributor) { other.setTableProperty("owner", "ann") }, silver.ErrOutdated, 2},
		"another owner has some of the records": {func(other *contributor) {
			other.partition = 0
			other.append(`{"n":1}`)
		}, silver.ErrOutdated, 3},
		"another owner has all of them": {func(other *contributor) {
			other.partition = 0
			other.append(`{"n":1}`, `{"n":2}`, `{"n":3}`)
		}, nil, 5},
		"a rebuild": {func(other *contributor) { other.setTableProperty(admin.PropRebuilding, "true") }, silver.ErrRebuilding, 2},
	} {
		t.Run(name, func(t *testing.T) {
			a, b, _ := twoContributors(t)
			waiting := a.encode(a.decode(`{"n":1}`, `{"n":2}`, `{"n":3}`))
			test.meanwhile(b)
			err := a.commit(waiting)
			if rows := canonicalRows(t, a.b, "silver/t"); !errors.Is(err, test.want) || len(rows) != test.rows {
				t.Errorf("%v and %d rows, want %v and %d", err, len(rows), test.want, test.rows)
			}
		})
	}
}

func isCommit(r storetest.Request) bool { return strings.Contains(r.Key, "_delta_log/") }

// A record that fits until another writer has added its column must become a dead letter then (D6).
func TestALostRaceForAColumnLosesNoRecord(t *testing.T) {
	t.Parallel()
	a, b, hooks := twoContributors(t, "schema.evolution.type=reject")
	hooks.Before(storetest.Write, func(_ context.Context, r storetest.Request) error {
		if isCommit(r) && b.next == 1 {
			b.append(`{"n":1,"x":1}`)
		}
		return nil
	})

	a.append(`{"n":"bad"}`, `{"n":2,"x":"text"}`)
	if len(a.letters) != 2 {
		t.Errorf("the dead letters are %+v", a.letters)
	}
}

// Here the other writer commits whenever the first one is about to, unless it has been asked to pause.
func TestAWiderTypeGetsItsTurnBetweenAppends(t *testing.T) {
	t.Parallel()
	a, b, hooks := twoContributors(t)
	paused := false
	hooks.Before(storetest.Write, func(ctx context.Context, r storetest.Request) error {
		if !isCommit(r) || !strings.Contains(string(r.Data), `"metaData"`) || paused {
			return nil
		}

		waiting := b.encode(b.decode(`{"n":1}`))
		_, isHeld := b.newest().Txn("sluice-hold1/until")
		if !isHeld {
			return b.commit(waiting)
		}

		ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_, err := b.merger.Append(ctx, waiting.batches, waiting.files)
		paused = errors.Is(err, context.DeadlineExceeded)
		return nil
	})

	a.append(`{"n":1.5}`)
	s := a.newest()
	until, _ := s.Txn("sluice-hold1/until")
	released, _ := s.Txn("sluice-hold1/released")
	if kind := s.Schema().Fields[0].Type.String(); !paused || released != until || kind != "double" {
		t.Errorf("paused: %t; held until %d and released at %d; the type is %s", paused, until, released, kind)
	}
}

func TestAnotherConnectorNameContinuesAtTheAppendedOffsets(t *testing.T) {
	t.Parallel()
	a, _, _ := twoContributors(t)
	a.configure(appendFormat, "name=renamed")
	table, err := delta.Open(t.Context(), a.b, "silver/t")
	a.must(err)
	if next := progress.Of(table.Cached(), "renamed").At(progress.AppendedKey("t", 1)); next != 1 {
		t.Errorf("partition 1 continues at %d", next)
	}
}

func TestEncodedRowsAreOutdatedByAnyWiderColumnOrMember(t *testing.T) {
	t.Parallel()
	const row = `{"a":1,"v":{"x":2,"y":3,"z":4},"c":5}`
	for _, number := range []string{"1", "2", "3", "4", "5"} {
		a, b, _ := twoContributors(t, asStructs)
		a.append(row)
		waiting := a.encode(a.decode(row, row))
		b.append(strings.Replace(row, number, "0.5", 1))

		if err := a.commit(waiting); !errors.Is(err, silver.ErrOutdated) {
			t.Errorf("value %s has become a double, and the commit returns %v", number, err)
		}
	}
}

func TestHowLongAContributorPausesForAnother(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ until, released, want time.Duration }{
		"the holder has died": {until: time.Minute, want: time.Minute},
		"it has finished":     {until: time.Minute, released: time.Minute},
		"its time is over":    {until: -time.Second, released: -time.Minute},
		"its clock is ahead":  {until: time.Hour, want: 10 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, _, _ := twoContributors(t)
			s, began := a.newest(), time.Now()
			hold := s.Table().NewCommit(s)
			hold.Progress("sluice-hold1/until", -1, began.Add(c.until).UnixMilli())
			hold.Progress("sluice-hold1/released", -1, began.Add(c.released).UnixMilli())
			a.must(hold.Do(t.Context()).Err)

			a.append(`{"n":1}`)
			if waited := time.Since(began).Truncate(time.Second); waited != c.want {
				t.Errorf("%s: the pause lasts %v of simulated time, want %v", name, waited, c.want)
			}
		})
	}
}
