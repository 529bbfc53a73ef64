package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/node/lakedefaults"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// soakSchema is a shop of constant size. Each transaction of churn places an order, deletes the oldest one, and updates an order and a
// customer, so it results in four events.
const soakSchema = `
CREATE TABLE customers (id bigint PRIMARY KEY, tier bigint, credit bigint);
CREATE TABLE orders (id bigserial PRIMARY KEY, status bigint, total bigint);
INSERT INTO customers SELECT i, i % 3, 0 FROM generate_series(1, 60) i;
INSERT INTO orders (status, total) SELECT i % 5, i FROM generate_series(1, 1000) i;
CREATE PROCEDURE churn(transactions int) LANGUAGE plpgsql AS $$
DECLARE newest bigint;
BEGIN
  FOR i IN 1..transactions LOOP
    INSERT INTO orders (status, total) VALUES (0, i) RETURNING id INTO newest;
    DELETE FROM orders WHERE id = newest - 1000;
    UPDATE orders SET status = (status + 1) % 5, total = total + 1 WHERE id = newest - newest * 7919 % 1000;
    UPDATE customers SET credit = credit + i WHERE id = 1 + newest % 60;
    COMMIT;
    PERFORM pg_sleep(0.01);
  END LOOP;
END $$`

const (
	soakRows             = 1060
	eventsPerTransaction = 4
	// churnTransactions is the number of transactions between two counts of the commits.
	churnTransactions = 50
	// soakFloor stands for the half hour for which a version stays in any case.
	soakFloor = 2 * time.Second
)

// soakGold has the queries of the gold tables, with %s for the source table.
var soakGold = []struct{ name, source, query string }{
	{"revenue", "orders", "SELECT status, count(*) AS n, sum(total) AS total, max(total) AS largest FROM %s GROUP BY status"},
	{"tiers", "customers", "SELECT tier, count(*) AS n, sum(credit) AS credit FROM %s GROUP BY tier"},
}

// soak is a mirror that runs in this process.
type soak struct {
	b        testing.TB
	pg       *pgserver.Server
	data     string
	rest     string
	lake     objstore.Bucket
	versions int64                   // versions.max
	tables   map[string]*delta.Table // by path
	events   int64                   // that the database has produced
}

// BenchmarkSoak ages a mirror of PostgreSQL with two gold tables through SLUICE_BENCH_COMMITS commits (100 000), counted over its six
// tables. It fails unless disk, files, memory and CPU time per commit level off, and unless the tables are right at the end.
//
// Time is compressed: tables commit as often as they can, and the periods for which versions and deleted keys are kept are seconds.
// A run of fewer than 100 000 commits keeps fewer than 1000 versions in proportion.
func BenchmarkSoak(b *testing.B) {
	total, err := strconv.ParseInt(cmp.Or(os.Getenv("SLUICE_BENCH_COMMITS"), "100000"), 10, 64)
	if err != nil || total < 10_000 {
		b.Fatal("SLUICE_BENCH_COMMITS must be a number of at least 10000")
	}

	s := &soak{
		b:        b,
		pg:       pgserver.Start(b),
		data:     b.TempDir(),
		rest:     ports.Address(b),
		versions: min(total/100, lakedefaults.VersionLimit),
		tables:   map[string]*delta.Table{},
		events:   soakRows,
	}

	s.pg.Exec(b, "postgres", soakSchema)
	s.start()
	var samples []soakSample
	for commits := int64(0); commits < total; {
		samples = append(samples, s.age(commits, total/100))
		commits = samples[len(samples)-1].commits
	}
	reportSoak(b, samples)
	s.verify()
}

// start runs the mirror until the benchmark ends, and opens its tables.
func (s *soak) start() {
	b := s.b
	source, err := database.FromURL(fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable", s.pg.Port),
		func(string) string { return "" })
	s.must(err)
	node, err := settings.Load(settings.Sources{Flags: map[string]string{
		"rest.listen":  s.rest,
		"peer.listen":  "127.0.0.1:0",
		"node.id":      "mirror",
		"memory.limit": "512MiB",
		"log.level":    "warn",
	}})

	s.must(err)
	sink := s.limited(map[string]string{"commit.interval.ms": "5", "silver.tombstone.retention.ms": "5000"})
	m := &Mirror{
		Name:            "postgres",
		Databases:       []*Database{{Source: source, Sink: sink, PasswordVariable: "SLUICE_SOAK_PASSWORD"}},
		Data:            s.data,
		Settings:        node,
		Out:             io.Discard,
		Every:           time.Hour,
		keepVersionsFor: soakFloor,
		Log:             slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}),
	}

	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := m.Run(ctx); err != nil {
			b.Error("the mirror has ended: ", err)
		}
	}()

	b.Cleanup(func() {
		stop()
		<-ended
	})

	for _, g := range soakGold {
		s.open("bronze/postgres.public." + g.source)
		s.open("silver/postgres.public." + g.source)
		s.put(g.name, s.limited(map[string]string{
			"connector.class":  "LakehouseGold",
			"gold.interval.ms": "0",
			"gold.query":       fmt.Sprintf(g.query, `silver."postgres.public.`+g.source+`"`),
		}))
		s.open("gold/" + g.name)
	}
}

// limited sets versions.max for a short run. A full run relies on the mirror's default.
func (s *soak) limited(config map[string]string) map[string]string {
	if s.versions < lakedefaults.VersionLimit {
		config["versions.max"] = strconv.FormatInt(s.versions, 10)
	}
	return config
}

func (s *soak) must(err error) {
	s.b.Helper()
	if err != nil {
		s.b.Fatal(err)
	}
}

func (s *soak) put(connector string, config map[string]string) {
	if status, answer := s.tryPut(connector, config); status != http.StatusCreated {
		s.b.Fatalf("create %s: %s", connector, answer)
	}
}

func (s *soak) tryPut(connector string, config map[string]string) (status int, answer string) {
	body, err := json.Marshal(config)
	s.must(err)
	req, err := http.NewRequestWithContext(s.b.Context(), http.MethodPut, "http://"+s.rest+"/connectors/"+connector+"/config",
		strings.NewReader(string(body)))
	s.must(err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	s.must(err)
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	s.must(err)
	return resp.StatusCode, string(text)
}

// open waits for a table.
func (s *soak) open(path string) {
	proc.Eventually(s.b, time.Minute, path+" exists", func() (bool, string) {
		if _, err := os.Stat(filepath.Join(s.data, "lake", path)); err != nil {
			return s.b.Failed(), err.Error()
		}
		if s.lake == nil {
			lake, err := file.Open(filepath.Join(s.data, "lake"))
			s.must(err)
			s.lake = lake
		}

		t, err := delta.Open(s.b.Context(), s.lake, path)
		s.tables[path] = t
		return err == nil, fmt.Sprint(err)
	})

	if s.b.Failed() {
		s.b.FailNow()
	}
}

func (s *soak) snapshot(path string) *delta.Snapshot {
	snapshot, err := s.tables[path].Snapshot(s.b.Context())
	s.must(err)
	return snapshot
}

// age changes the database until the tables, which have from commits, have at least count more.
func (s *soak) age(from, count int64) soakSample {
	began := cpuTime()
	commits := from
	for progress := time.Now(); commits < from+count; {
		s.pg.Exec(s.b, "postgres", fmt.Sprintf("CALL churn(%d)", churnTransactions))
		s.events += churnTransactions * eventsPerTransaction
		last := commits
		commits = 0
		for path := range s.tables {
			commits += s.snapshot(path).Version + 1
		}

		if commits > last {
			progress = time.Now()
		} else if time.Since(progress) > time.Minute {
			s.b.Fatalf("no table has committed for a minute, after %d commits", commits)
		}
	}

	return s.measure(commits, (cpuTime()-began)/time.Duration(commits-from))
}

// verify compares silver and gold with the database, counts the events in bronze, and reads the oldest version that must be kept.
func (s *soak) verify() {
	for _, g := range soakGold {
		s.awaitRows("silver/postgres.public."+g.source, "SELECT * FROM "+g.source)
		s.awaitRows("gold/"+g.name, fmt.Sprintf(g.query, g.source))
	}

	events := int64(0)
	for path, t := range s.tables {
		newest := s.snapshot(path)
		if strings.HasPrefix(path, "bronze/") {
			operations := s.read(newest, []string{"operation"})
			events += int64(len(slices.DeleteFunc(operations, func(op string) bool { return !strings.Contains("crud", op) || op == "" })))
		}
		oldest, err := t.SnapshotAt(s.b.Context(), max(newest.Version-s.versions+1, 0))
		s.must(err)
		s.read(oldest, []string{oldest.Schema().Fields[0].Name})
	}

	if events != s.events {
		s.b.Errorf("bronze has %d events, and the database has produced %d", events, s.events)
	}
}

// awaitRows waits until a table has the rows that a query returns from the database.
func (s *soak) awaitRows(path, query string) {
	want := strings.Split(s.pg.Exec(s.b, "postgres", query), "\n")
	slices.Sort(want)
	proc.Eventually(s.b, time.Minute, path+" equals "+query, func() (bool, string) {
		snapshot := s.snapshot(path)
		var columns []string
		for _, f := range snapshot.Schema().Fields {
			if !strings.HasPrefix(f.Name, "_") {
				columns = append(columns, f.Name)
			}
		}
		got := s.read(snapshot, columns)
		return slices.Equal(got, want), fmt.Sprintf("%.300s, want %.300s", strings.Join(got, " "), strings.Join(want, " "))
	})
}

// read returns the sorted rows of a version, with | between the values like psql.
func (s *soak) read(snapshot *delta.Snapshot, columns []string) []string {
	o := rows.Options{Columns: columns}
	schema, err := o.Schema(snapshot)
	s.must(err)

	var out []string
	for batch, err := range rows.Scan(s.b.Context(), snapshot, o) {
		s.must(err)
		for i := range int(batch.Record.NumRows()) {
			line, err := columnar.AppendCanonicalJSON(nil, batch.Record, schema, i)
			s.must(err)
			var row map[string]json.RawMessage
			s.must(json.Unmarshal(line, &row))
			var values []string
			for _, name := range columns {
				values = append(values, strings.Trim(string(row[name]), `"`))
			}
			out = append(out, strings.Join(values, "|"))
		}
	}

	slices.Sort(out)
	return out
}
