//go:build real

package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/s3"
	"sluice.io/sluice/worker/backup"
)

// auditSchema adds a table without a key to the soak's shop. It gets a row in the transaction of each new order.
const auditSchema = `
CREATE TABLE audit (id bigint);
ALTER TABLE audit REPLICA IDENTITY FULL;
INSERT INTO audit VALUES (1000);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (NEW.id); RETURN NULL; END';
CREATE TRIGGER audit AFTER INSERT ON orders FOR EACH ROW EXECUTE FUNCTION audit()`

const (
	bronzeOf = "bronze/postgres.public."
	silverOf = "silver/postgres.public."
)

// shopLake is a lake of the soak's shop, and the mirror that may run on it.
type shopLake struct {
	*soak
	url  string
	stop func()
}

func openShopLake(t *testing.T, pg *pgserver.Server, url string) *shopLake {
	l := &shopLake{soak: &soak{b: t, pg: pg, data: t.TempDir(), tables: map[string]*delta.Table{}}, url: url}
	lake, err := stores.Open(t.Context(), url)
	l.must(err)
	t.Cleanup(func() { _ = lake.Close() })
	l.lake = lake
	return l
}

// run starts a mirror whose versions expire after seconds.
func (l *shopLake) run() {
	source, err := database.FromURL(fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable", l.pg.Port),
		func(string) string { return "" })
	l.must(err)
	l.rest = ports.Address(l.b)
	node, err := settings.Load(settings.Sources{Flags: map[string]string{
		"lake.url":     l.url,
		"rest.listen":  l.rest,
		"peer.listen":  "127.0.0.1:0",
		"node.id":      "mirror",
		"memory.limit": "512MiB",
		"log.level":    "warn",
	}})

	l.must(err)
	out, err := os.Create(filepath.Join(l.data, "output"))
	l.must(err)
	interval := 500 * time.Millisecond
	if objstore.Remote(l.lake) {
		interval = 4 * time.Second
	}

	sink := map[string]string{"commit.interval.ms": fmt.Sprint(interval.Milliseconds()), "commit.cost.limit": "0"}
	sink["versions.retention.ms"] = "1"
	m := &Mirror{
		Name:            "postgres",
		Databases:       []*Database{{Source: source, Sink: sink, PasswordVariable: "SLUICE_SOAK_PASSWORD"}},
		Data:            l.data,
		Settings:        node,
		Out:             out,
		Every:           time.Hour,
		Settle:          time.Millisecond,
		keepVersionsFor: 8 * interval,
		Log:             slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelWarn}),
	}

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := m.Run(ctx); err != nil {
			l.b.Error("the mirror has ended: ", err)
		}
	})

	l.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		if l.b.Failed() {
			l.b.Log(l.output())
		}
		l.must(out.Close())
	})

	l.b.Cleanup(l.stop)
	l.awaitAnswer("postgres/source", `"phase":"streaming"`)
}

func (l *shopLake) output() string {
	text, err := os.ReadFile(filepath.Join(l.data, "output"))
	l.must(err)
	return string(text)
}

func (l *shopLake) awaitAnswer(path, want string) {
	proc.Eventually(l.b, 2*time.Minute, path+" answers "+want, func() (bool, string) {
		if l.b.Failed() {
			l.b.FailNow()
		}

		req, err := http.NewRequestWithContext(l.b.Context(), http.MethodGet, "http://"+l.rest+"/sluice/v1/connectors/"+path, nil)
		l.must(err)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false, err.Error()
		}
		defer resp.Body.Close()

		text, _ := io.ReadAll(resp.Body)
		return strings.Contains(string(text), want), string(text)
	})
}

// newest waits for a table, and opens it again.
func (l *shopLake) newest(path string) *delta.Snapshot {
	proc.Eventually(l.b, time.Minute, path+" can be opened", func() (bool, string) {
		t, err := delta.Open(l.b.Context(), l.lake, path)
		l.tables[path] = t
		return err == nil, fmt.Sprint(err)
	})
	return l.tables[path].Cached()
}

// awaitEqual makes one more change, and waits until silver and gold equal the database and all connectors are healthy.
func (l *shopLake) awaitEqual() {
	l.pg.Exec(l.b, "postgres", "CALL churn(1)")
	for _, name := range []string{"customers", "orders", "audit"} {
		l.newest(silverOf + name)
		l.awaitRows(silverOf+name, "SELECT * FROM "+name)
	}

	for _, g := range soakGold {
		l.newest("gold/" + g.name)
		l.awaitRows("gold/"+g.name, fmt.Sprintf(g.query, g.source))
	}
	for _, connector := range []string{"postgres", "postgres-lake", "revenue", "tiers"} {
		l.awaitAnswer(connector+"/health", `"health":"ok"`)
	}
}

// copyFrom copies objects in the order of their names, as another tool would.
func (l *shopLake) copyFrom(from *shopLake, prefix string) {
	ctx := l.b.Context()
	for info, err := range from.lake.List(ctx, prefix, "") {
		l.must(err)
		data, err := from.lake.Get(ctx, info.Key)
		if !errors.Is(err, objstore.ErrNotFound) {
			l.must(err)
			l.must(l.lake.Put(ctx, info.Key, data))
		}
	}
}

// startShop starts a database with its mirror and gold tables, and changes it until stopLoad is called.
func startShop(t *testing.T, url string) (l *shopLake, stopLoad func()) {
	pg := pgserver.Start(t, "max_replication_slots=100")
	pg.Exec(t, "postgres", strings.Replace(soakSchema, "pg_sleep(0.01)", "pg_sleep(0.05)", 1))
	pg.Exec(t, "postgres", auditSchema)
	l = openShopLake(t, pg, url)
	l.run()

	for _, g := range soakGold {
		l.newest(silverOf + g.source)
		l.put(g.name, map[string]string{
			"connector.class":       "LakehouseGold",
			"gold.interval.ms":      "200",
			"versions.retention.ms": "1",
			"gold.query":            fmt.Sprintf(g.query, `silver."postgres.public.`+g.source+`"`),
		})
	}

	l.awaitEqual()
	ctx, cancel := context.WithCancel(t.Context())
	var load sync.WaitGroup
	load.Go(func() {
		for ctx.Err() == nil {
			if _, err := pg.Try("postgres", "CALL churn(10)"); err != nil {
				t.Error(err)
				return
			}
		}
	})

	t.Cleanup(load.Wait)
	return l, func() {
		cancel()
		load.Wait()
	}
}

func (l *shopLake) awaitCommits(n int64) {
	want := l.newest(silverOf+"orders").Version + n
	proc.Eventually(l.b, time.Minute, "silver commits", func() (bool, string) { return l.snapshot(silverOf+"orders").Version >= want, "" })
}

// saveSlot returns a function that moves the mirror's replication slot back to where it is now. The mirror must have stopped by then.
func (l *shopLake) saveSlot(name string) (rewind func()) {
	slot := l.pg.Exec(l.b, "postgres", "SELECT slot_name FROM pg_replication_slots WHERE slot_name LIKE 'sluice%' AND NOT temporary")
	const copySlot = "SELECT pg_copy_logical_replication_slot('%s', '%s')"
	l.pg.Exec(l.b, "postgres", fmt.Sprintf(copySlot, slot, name))
	return func() {
		proc.Eventually(l.b, time.Minute, "the slot is free", func() (bool, string) {
			out, err := l.pg.Try("postgres", "SELECT pg_drop_replication_slot('"+slot+"')")
			return err == nil, out
		})
		l.pg.Exec(l.b, "postgres", fmt.Sprintf(copySlot, name, slot))
	}
}

// TestRealBackups takes SLUICE_BACKUPS (2) backups in a row of a busy mirror, and starts a mirror on each. For every other one the
// database still has its log, so no new copy can make up for a fault of the backup.
func TestRealBackups(t *testing.T) {
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("SLUICE_BACKUPS"), "2"))
	if err != nil {
		t.Fatal(err)
	}

	t.Run("directory", func(t *testing.T) { backUpAndRestore(t, "file://"+t.TempDir()+"/", rounds) })
	t.Run("minio", func(t *testing.T) {
		server := s3.Start(t, "minio")
		for name, value := range server.Env() {
			t.Setenv(name, value)
		}
		backUpAndRestore(t, server.URL(""), rounds)
	})
}

func backUpAndRestore(t *testing.T, root string, rounds int) {
	live, stopLoad := startShop(t, root+"live")
	destination := openShopLake(t, live.pg, root+"backup")
	var backups []*shopLake

	var rewinds []func()
	for round := range rounds {
		live.awaitCommits(1)
		rewinds = append(rewinds, live.saveSlot(fmt.Sprint("round", round)))
		result, err := backup.Run(t.Context(), live.lake, destination.lake, nil)
		live.must(err)
		orders := destination.newest(silverOf + "orders")
		oldest, err := orders.OldestVersion(t.Context())
		live.must(err)
		t.Logf("backup %d: %+v; orders has versions %d to %d, the last in %d files", round, result.Counts, oldest, orders.Version,
			orders.NumFiles())
		last := 999 + len(destination.read(destination.newest(silverOf+"audit"), []string{"id"}))
		ids := destination.read(orders, []string{"id"})
		if len(ids) != 1000 || !slices.Contains(ids, strconv.Itoa(last)) || slices.Contains(ids, strconv.Itoa(last+1)) {
			t.Fatalf("backup %d has a part of a transaction: its %d orders do not end with %d: %+v", round, len(ids), last, result.Tables)
		}

		kept := destination
		if round < rounds-1 {
			kept = openShopLake(t, live.pg, fmt.Sprint(root, "kept", round))
			_, err := backup.Run(t.Context(), destination.lake, kept.lake, nil)
			live.must(err)
		}

		backups = append(backups, kept)
	}

	stopLoad()
	live.stop()

	for round, restored := range backups {
		hasLog := round%2 == 0
		if hasLog {
			rewinds[round]()
		}

		restored.run()
		restored.awaitEqual()
		restored.stop()
		operations := restored.read(restored.newest(bronzeOf+"orders"), []string{"operation"})
		copied := len(slices.DeleteFunc(operations, func(op string) bool { return op != "r" }))
		if out := restored.output(); strings.Contains(out, "damaged") || (hasLog && copied != 1000) {
			t.Fatalf("backup %d has needed a repair, or has %d copied rows:\n%s", round, copied, out)
		}
	}

	if _, err := backup.Run(t.Context(), live.lake, destination.lake, nil); err == nil {
		t.Error("a backup has overwritten the restored lake")
	}
}

// TestRealDamagedCopy starts a mirror on a copy whose parts are from different moments, and which is missing files. The database still
// has its log, so only the repair causes copies.
func TestRealDamagedCopy(t *testing.T) {
	live, stopLoad := startShop(t, "file://"+t.TempDir())
	damaged := openShopLake(t, live.pg, "file://"+t.TempDir())
	rewind := live.saveSlot("saved")

	for _, prefixes := range [][]string{
		{"_sluice/sources/", "_sluice/defaults.json", bronzeOf + "customers", silverOf + "orders"},
		{silverOf + "customers", silverOf + "audit", bronzeOf + "orders", bronzeOf + "audit"},
		{"gold/", "_sluice/states/", "_sluice/mirrors/"},
	} {
		live.awaitCommits(3)
		for _, prefix := range prefixes {
			damaged.copyFrom(live, prefix)
		}
	}

	stopLoad()
	live.stop()
	rewind()
	for _, path := range []string{bronzeOf + "orders", silverOf + "orders", silverOf + "audit", "gold/tiers"} {
		largest := slices.MaxFunc(slices.Collect(damaged.newest(path).Files()), func(a, b *delta.Add) int { return cmp.Compare(a.Size, b.Size) })
		damaged.must(damaged.lake.Delete(t.Context(), path+"/"+largest.Path))
	}

	gap := damaged.newest(bronzeOf+"audit").Version - 2
	damaged.must(damaged.lake.Delete(t.Context(), fmt.Sprintf("%saudit/_delta_log/%020d.json", bronzeOf, gap)))
	damaged.run()
	damaged.awaitEqual()
	t.Log(damaged.output())

	for _, want := range []string{"are lost", "newer than its inputs", "were discarded"} {
		if !strings.Contains(damaged.output(), want) {
			t.Errorf("the mirror has not reported %q", want)
		}
	}

	_, err := backup.Run(t.Context(), damaged.lake, openShopLake(t, live.pg, t.TempDir()).lake, nil)
	damaged.must(err)
}
