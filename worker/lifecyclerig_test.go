package worker

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/tableio"
)

// itemsPath is the table whose life the tests follow. Under a path with variables its topic also feeds busyPath.
const itemsPath, busyPath = "silver/items", "silver/busy"

// scriptedSource appends the records of a source with schema.follow to bronze, as the partition task of another node would.
type scriptedSource struct {
	t        *testing.T
	appender *bronze.Appender
	part     *bronze.Partition
	encoder  *capture.Encoder

	mu          sync.Mutex
	items, busy *scriptedTable
	commit      uint64
	unsent      kafka.Batch
}

// scriptedTable has the columns id, code and note. Its rows have the ids from 1 to rows.
type scriptedTable struct {
	*capture.Table
	rows       int
	generation string
	dropped    bool
}

func scriptedColumns(name string, key int, noteType string) *capture.Table {
	return &capture.Table{
		ID:  capture.TableID{Schema: "public", Name: name},
		Key: []int{key},
		Columns: []capture.Column{
			{Name: "id", Type: capture.Type{Base: "int32"}}, {Name: "code", Type: capture.Type{Base: "int32"}},
			{Name: "note", Type: capture.Type{Base: noteType}}},
	}
}

func (tb *scriptedTable) row(id int) *capture.Row {
	row := &capture.Row{}
	for _, c := range tb.Columns {
		text := strconv.Itoa(id)
		switch c.Type.Base {
		case "string":
			text = `"n` + text + `"`
		case "bytes":
			text = `"bm90ZQ=="`
		}
		row.Add(append(row.Buf(), text...))
	}

	return row
}

func startScriptedSource(t *testing.T, lake objstore.Bucket) *scriptedSource {
	dialect := capture.Dialect{
		Connector: "postgresql",
		Fields:    []capture.Field{{Name: "schema", Type: capture.String}, {Name: "table", Type: capture.String}},
	}

	s := &scriptedSource{
		t:       t,
		encoder: capture.NewEncoder(&capture.Options{TopicPrefix: "shop", Database: "shop", KeySchemas: true, ValueSchemas: true}, dialect, 7),
		items:   &scriptedTable{Table: scriptedColumns("items", 0, "int32")},
		busy:    &scriptedTable{Table: scriptedColumns("busy", 1, "int32")},
		appender: bronze.New(bronze.Options{
			Connector:  "c",
			Topic:      topic,
			Interval:   time.Hour,
			MaxBytes:   1 << 30,
			Bucket:     lake,
			Path:       "bronze/" + topic,
			Tables:     tableio.NewTables(nil),
			NewDecoder: func() (connectors.Decoder, error) { return formats.Default().New("debezium", cdc.Options{}) },
		}),
	}

	var running sync.WaitGroup
	running.Go(func() { _ = s.appender.Run(t.Context()) }) // Add returns its error
	t.Cleanup(running.Wait)
	part, err := s.appender.Join(t.Context(), 0, 1)
	if err != nil {
		t.Fatal(err)
	}

	part.Begin(0)
	s.part = part
	return s
}

// send makes a version of bronze of the records that script adds.
func (s *scriptedSource) send(script func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	script()
	if err := s.part.Add(s.t.Context(), s.unsent); err != nil {
		s.t.Error(err)
	}
	s.unsent.Records = nil
	s.appender.Flush()
}

func (s *scriptedSource) add(tb *scriptedTable, encode func(capture.Origin) ([]capture.Message, error)) {
	s.commit += 10
	messages, err := encode(capture.Origin{Micros: time.Now().UnixMicro(), Members: []byte(`"schema":"public","table":"` + tb.ID.Name + `"`)})
	if err != nil {
		s.t.Error(err)
	}

	for _, m := range messages {
		r := connectors.Record{Topic: topic, Offset: s.unsent.Next, Key: slices.Clone(m.Key), Value: slices.Clone(m.Value)}
		for _, h := range m.Headers {
			r.Headers = append(r.Headers, connectors.Header{Key: h.Key, Value: slices.Clone(h.Value)})
		}
		if tb.generation != "" {
			r.Headers = append(r.Headers, connectors.Header{Key: logpos.HeaderGeneration, Value: []byte(tb.generation)})
		}
		s.unsent.Records = append(s.unsent.Records, r)
		s.unsent.Next++
	}
}

// change inserts a row, or repeats that the table was dropped.
func (s *scriptedSource) change(tb *scriptedTable) {
	s.add(tb, func(o capture.Origin) ([]capture.Message, error) {
		if tb.dropped {
			return s.encoder.Describe(topic, &capture.Table{ID: tb.ID}, o, s.commit, logpos.Description{Gone: true}, nil)
		}
		tb.rows++
		event := capture.Event{Kind: capture.Insert, Table: tb.Table, Commit: s.commit, Ordinal: 1, After: tb.row(tb.rows), Origin: o}
		return s.encoder.Change(topic, &event)
	})
}

// insert adds a row to items, and returns their number.
func (s *scriptedSource) insert() (rows int) {
	s.send(func() {
		s.change(s.items)
		rows = s.items.rows
	})
	return rows
}

// migrate makes the note of items a string, and sends the first row of the new copy. finish sends the rest.
func (s *scriptedSource) migrate() (rowsBefore int, finish func()) { return s.migrateTo("string") }

// migrateTo is like migrate for any new type of the column.
func (s *scriptedSource) migrateTo(base string) (rowsBefore int, finish func()) {
	tb := s.items
	var from uint64
	copyRow := func(id int) {
		s.add(tb, func(o capture.Origin) ([]capture.Message, error) {
			row := capture.Copied{Table: tb.Table, Row: tb.row(id), Origin: o, Commit: s.commit, Last: id == rowsBefore, From: from}
			return s.encoder.Copy(topic, &row)
		})
	}

	s.send(func() {
		rowsBefore = tb.rows
		tb.Table = scriptedColumns("items", 0, base)
		tb.generation = logpos.Place{Log: 7, Commit: s.commit + 1}.String()
		copyRow(1)
		from = s.commit
	})

	return rowsBefore, func() {
		s.send(func() {
			for id := 2; id <= rowsBefore; id++ {
				copyRow(id)
			}
			s.add(tb, func(o capture.Origin) ([]capture.Message, error) {
				return s.encoder.Describe(topic, tb.Table, o, s.commit, logpos.Description{Copied: true}, nil)
			})
		})
	}
}

// lifeRig runs the table task of a scriptedSource in simulated time.
type lifeRig struct {
	t        *testing.T
	template string // silver.path
	lake     objstore.Bucket
	source   *scriptedSource
	notices  notice.List
	log      lines

	rt       *Runtime
	stop     func()
	epoch    uint64
	settings []string

	latency time.Duration
	// crashAfter is the number of the write after which the node dies, or 0. writes counts them from the call of arm on.
	crashAfter, writes atomic.Int64
	armed, dead        atomic.Bool
	// survives makes that write fail instead, and the node go on.
	survives atomic.Bool
	// frozen makes the commits to itemsPath fail, so that a rebuild cannot end.
	frozen atomic.Bool
	// itemsQuiet keeps the traffic away from items, if there is another table.
	itemsQuiet atomic.Bool
	// The newest version of items that was seen has these rows.
	seenID   string
	seenRows int
}

func (r *lifeRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *lifeRig) many() bool { return config.PathNeedsRow(r.template) }

// request is called before each request of the node.
func (r *lifeRig) request(_ context.Context, q storetest.Request) error {
	if strings.HasPrefix(q.Key, "silver/") && q.Changes() {
		time.Sleep(r.latency)
	}
	if r.dead.Load() || (q.Changes() && r.frozen.Load() && strings.HasPrefix(q.Key, itemsPath+"/_delta_log/")) {
		return errors.New("the lake cannot be reached")
	}

	if q.Changes() && r.armed.Load() && r.writes.Add(1) == r.crashAfter.Load() {
		if r.survives.Load() {
			return errors.New("the lake has refused a write")
		}
		r.dead.Store(true)
	}

	return nil
}

// arm begins the part of a test in which the node may crash.
func (r *lifeRig) arm() { r.armed.Store(true) }

// restart starts a new process, whose connector has some settings.
func (r *lifeRig) restart(settings ...string) {
	r.stop()
	r.dead.Store(false)
	r.settings = settings
	r.epoch++
	all := append([]string{"silver.path", r.template, "value.converter.schemas.enable", "true"}, settings...)
	if !r.many() {
		all = append(all, "transactions.source", "db")
	}

	task := tableTask()
	task.ID.Table = r.template
	c := newCluster()
	c.conns = []cluster.Connector{connector("c", all...)}
	c.mine = own(r.epoch, task)
	rt, err := New(Options{
		Node:      "n1",
		Ownership: c,
		Formats:   formats.Default(),
		Logger:    slog.New(slog.NewTextHandler(&r.log, nil)),
		OpenLake: func(context.Context, string) (objstore.Bucket, error) {
			return storetest.Wrap(r.lake).Before(storetest.Any, r.request), nil
		},
		Notices: func(string, uint64) notice.Reporter { return &r.notices },
	})

	r.must(err)
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = rt.Run(ctx) }) // its error is that of closing the lake
	r.rt = rt
	r.stop = func() {
		cancel()
		running.Wait()
		wantNothingReserved(r.t, rt)
	}
}

// submit leaves a request for items, and restarts its task with some settings.
func (r *lifeRig) submit(request lifecycle.Request, settings ...string) {
	r.stop()
	r.must(lifecycle.Submit(r.t.Context(), r.lake, itemsPath, request))
	r.restart(settings...)
}

// trafficInterval is the time between two commits to bronze under traffic. Each write to silver then takes as long.
const trafficInterval = 500 * time.Millisecond

// startTraffic makes bronze get new versions faster than they are merged.
func (r *lifeRig) startTraffic() (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for s := r.source; delay.Sleep(ctx, trafficInterval); {
			s.send(func() {
				if r.many() {
					s.change(s.busy)
				}
				if !r.many() || !r.itemsQuiet.Load() {
					s.change(s.items)
				}
			})
		}
	})

	return func() {
		cancel()
		running.Wait()
	}
}

// snapshot returns the newest version of a table, or nil.
func (r *lifeRig) snapshot(path string) *delta.Snapshot {
	t, err := delta.Open(r.t.Context(), r.lake, path)
	if errors.Is(err, delta.ErrNotTable) {
		return nil
	}
	r.must(err)
	return t.Cached()
}

func rowsIn(s *delta.Snapshot) int {
	if s == nil {
		return 0
	}
	n, _ := s.NumRecords()
	return int(n)
}

func (r *lifeRig) state() lifecycle.State {
	s, err := lifecycle.Read(r.t.Context(), r.lake, itemsPath)
	r.must(err)
	return s
}

func (r *lifeRig) exists(prefix string) bool {
	found, err := anyObject(r.t.Context(), r.lake, itemsPath+"/"+prefix)
	r.must(err)
	return found
}

// await lets time pass until a condition holds. Meanwhile it checks what readers see, and restarts a node that has crashed.
func (r *lifeRig) await(what string, holds func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(100 * time.Second); time.Now().Before(deadline); {
		pass(max(time.Second, 4*r.latency))
		r.checkReaders()
		if r.dead.Load() {
			r.restart(r.settings...)
		} else if holds() {
			return
		}
	}

	r.t.Fatalf("timed out waiting until %s: items has %d rows, the state %+v and the notices %v\n%s",
		what, r.seenRows, r.state(), r.notices.All(), r.log.b.String())
}

// checkReaders fails if readers could take an incomplete table for items. The source never deletes a row.
func (r *lifeRig) checkReaders() {
	r.t.Helper()
	s := r.snapshot(itemsPath)
	if s == nil {
		return
	}
	if id := r.published(); id != "" && id != s.Metadata.ID && id != r.seenID {
		r.t.Fatal("a version of the replacement is published for a state")
	}
	if r.state().Incomplete && s.Metadata.ID != r.seenID {
		return
	}
	if rowsIn(s) < r.seenRows {
		r.t.Fatalf("items had %d rows, and now has %d\n%s", r.seenRows, rowsIn(s), r.log.b.String())
	}

	r.seenID = s.Metadata.ID
	r.seenRows = rowsIn(s)
}

// published returns the id of the table with which the task would answer a barrier coordinator that asks for all records, or "".
func (r *lifeRig) published() string {
	limits := barrier.Ends{}
	r.source.mu.Lock()
	limits.Set(topic, 0, kafka.Offsets{End: r.source.unsent.Next})
	r.source.mu.Unlock()
	return r.rt.sinks.Round(r.t.Context(), barrier.Request{Sink: "c", Limits: limits}).Tables[itemsPath].Table.ID
}

// hasNotices reports whether exactly some kinds of notices about rebuilds are open.
func (r *lifeRig) hasNotices(kinds ...string) bool {
	return !slices.ContainsFunc([]string{apitypes.KindRebuildRunning, apitypes.KindRebuildNeeded, apitypes.KindRebuildAbandoned},
		func(kind string) bool {
			return len(r.notices.Keys(kind)) > 0 != slices.Contains(kinds, kind)
		})
}

// awaitLive waits until items is live with at least some rows, and checks how often it was replaced.
func (r *lifeRig) awaitLive(rows, replaced int) {
	r.t.Helper()
	r.await("items is live", func() bool {
		return r.state() == lifecycle.State{} && rowsIn(r.snapshot(itemsPath)) >= rows && r.hasNotices()
	})
	if got := admin.Rebuilds(r.snapshot(itemsPath)); got != replaced {
		r.t.Fatalf("items was replaced %d times, want %d", got, replaced)
	}
	if replaced == 0 && r.exists("_rebuild-") {
		r.t.Fatal("a replacement is left behind")
	}
}

// awaitReplacement waits until the replacement of items has at least some rows.
func (r *lifeRig) awaitReplacement(phase lifecycle.Phase, rows int) {
	r.t.Helper()
	r.await("the replacement has rows", func() bool {
		s := r.state()
		return s.Phase == phase && rowsIn(r.snapshot(itemsPath+"/"+s.Dir)) >= rows && r.hasNotices(apitypes.KindRebuildRunning)
	})
}

// awaitOthers waits until the task has merged a new change of another table, if there is one.
func (r *lifeRig) awaitOthers() {
	r.t.Helper()
	if !r.many() {
		return
	}

	var rows int
	r.source.send(func() {
		r.source.change(r.source.busy)
		rows = r.source.busy.rows
	})
	r.await("the other table is merged", func() bool { return rowsIn(r.snapshot(busyPath)) >= rows })
}

// awaitBlocked waits until items is blocked, and checks that it gets no changes while other tables do.
func (r *lifeRig) awaitBlocked() (sourceRows int) {
	r.t.Helper()
	blocked := func() bool { return r.hasNotices(apitypes.KindRebuildNeeded) }
	r.await("items is blocked", blocked)
	before := r.seenRows
	sourceRows = r.source.insert()
	r.awaitOthers()
	r.await("items is still blocked", blocked)
	if r.seenRows != before {
		r.t.Fatal("a blocked table has got rows")
	}
	return sourceRows
}
