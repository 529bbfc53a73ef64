//go:build real

package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestRealMigrationBehindDebezium kills all nodes and then Debezium in the middle of the snapshot that a migration has made due.
func TestRealMigrationBehindDebezium(t *testing.T) {
	db := startAppPostgres(t)
	db.exec(`CREATE TABLE orders (id int PRIMARY KEY, note text, doc bytea);
		INSERT INTO orders SELECT i, 'order ' || i, convert_to('{"n":' || i || '}', 'UTF8') FROM generate_series(1, 60) i;
		UPDATE orders SET note = repeat('` + trappedValue + `', 2) WHERE id = 60;
		CREATE TABLE customers (id int PRIMARY KEY, mail text, fax text); INSERT INTO customers VALUES (1, 'a', '1'), (2, 'b', NULL);
		CREATE TABLE stock (id int PRIMARY KEY, code text); INSERT INTO stock VALUES (1, 'a'), (2, 'b'), (3, 'c');
		CREATE TABLE plans (id int PRIMARY KEY); INSERT INTO plans VALUES (1);
		CREATE TABLE coupons (id int PRIMARY KEY); INSERT INTO coupons VALUES (1)`)

	trap := startRowTrap(t, db.port)
	s := startBehindDebezium(t, db, trap.port)
	expect.Equal(t, s.records("shop-signal"), 0)

	s.nodes[0].put(t, "totals", map[string]string{"connector.class": "LakehouseGold", "gold.query": "SELECT count(*) AS n FROM coupons"})

	trap.isArmed.Store(true)
	db.exec(`ALTER TABLE orders ALTER doc TYPE jsonb USING convert_from(doc, 'UTF8')::jsonb; DELETE FROM orders WHERE id = 1;
		ALTER TABLE customers RENAME mail TO email; ALTER TABLE customers DROP fax; INSERT INTO customers VALUES (3, 'c');
		ALTER TABLE stock DROP CONSTRAINT stock_pkey, REPLICA IDENTITY FULL; UPDATE stock SET code = upper(code) WHERE id > 1;
		ALTER TABLE stock ADD PRIMARY KEY (code); INSERT INTO stock VALUES (1, 'd');
		ALTER TABLE plans ADD seats int DEFAULT 5; ALTER TABLE plans ALTER seats DROP DEFAULT;
		DROP TABLE coupons;
		CREATE TABLE refunds (id int PRIMARY KEY); INSERT INTO refunds VALUES (1), (2)`)

	s.await("Kafka has a part of the snapshot", func() []string {
		if !trap.isArmed.Load() && s.records("shop.public.orders") > 80 {
			return nil
		}
		return []string{"Debezium has not begun to copy orders"}
	})

	s.killNodes()
	s.startNodes()
	expect.Equal(t, len(s.rowsOf(s.silverTables()["orders"])) >= 59, true, "a part of a snapshot must not replace the table")

	s.connect.Kill()
	db.exec("DELETE FROM orders WHERE id = 2; UPDATE orders SET note = 'between the snapshots' WHERE id = 3")
	s.startConnect()

	s.await("the new table is published", func() []string {
		if s.runAdvice(s.openNotices()) {
			return nil
		}
		return []string{"no notice has advice"}
	})
	expect.Contains(t, s.commands[0], "ALTER PUBLICATION")

	s.awaitEqual()
	s.awaitNoNotice()
	mustSluice(t, "source", "verify", "shop", "--url", s.nodes[2].rest)
	s.nodes[0].awaitAnswer(t, "GET", "/sluice/v1/connectors/totals/notices", nil, "input-abandoned")

	signals := s.records("shop-signal")
	t.Logf("FIGURE a migration behind Debezium: %d signals", signals)

	db.exec("INSERT INTO refunds VALUES (3); DELETE FROM stock WHERE code = 'B'; UPDATE orders SET doc = '[]'; UPDATE plans SET seats = 6")
	s.awaitEqual()
	expect.Equal(t, s.records("shop-signal"), signals, "the new tables get their changes without another snapshot")
}

// TestRealFlattenedAvroBehindDebezium has Avro in all topics, including those of heartbeats and notifications.
func TestRealFlattenedAvroBehindDebezium(t *testing.T) {
	db := startAppPostgres(t)
	db.exec(`CREATE TABLE orders (id int PRIMARY KEY, note text); INSERT INTO orders VALUES (1, 'a'), (2, 'b'), (3, 'c');
		CREATE TABLE posts (id int PRIMARY KEY, words tsvector); INSERT INTO posts VALUES (1, 'a'), (2, 'b');
		CREATE TABLE coupons (id int PRIMARY KEY); INSERT INTO coupons VALUES (1)`)

	registry := startRegistry(t, os.Getenv("SLUICE_DEBEZIUM"))
	inAvro(db.debezium, registry)
	db.debezium["transforms"] = "unwrap"
	db.debezium["transforms.unwrap.type"] = "io.debezium.transforms.ExtractNewRecordState"

	s := startBehindDebezium(t, db, db.port, "value.converter=io.confluent.connect.avro.AvroConverter",
		"value.converter.schema.registry.url="+registry+"/apis/ccompat/v7")
	mustSluice(t, "source", "verify", "shop", "--url", s.nodes[2].rest)

	db.exec(`ALTER TABLE orders RENAME note TO remark; UPDATE orders SET remark = 'd' WHERE id = 1; DELETE FROM orders WHERE id = 2;
		ALTER TABLE posts ALTER words TYPE tsvector USING words || 'z';
		ALTER TABLE coupons RENAME TO vouchers`)
	s.awaitEqual()
	s.awaitNoNotice()
}

func TestRealWagtailBehindDebezium(t *testing.T) {
	upgradeApplication(t, "wagtail", "postgresql", startAppPostgres(t))
}

func TestRealOscarBehindDebezium(t *testing.T) {
	upgradeApplication(t, "oscar", "mysql", startAppMariaDB(t))
}

// upgradeApplication runs some years of a Django application's migrations behind Debezium.
func upgradeApplication(t *testing.T, name, engine string, db *appDatabase) {
	run := func(step string) {
		python := os.Getenv("SLUICE_APPLICATIONS")
		out, err := exec.CommandContext(t.Context(), python, "testdata/application.py", name, engine, db.port, step).CombinedOutput()
		if err != nil {
			t.Fatalf("%s %s with SLUICE_APPLICATIONS=%q: %v\n%s", step, name, python, err, out)
		}
		t.Logf("%s %s: %s", step, name, out)
	}

	run("install")
	s := startBehindDebezium(t, db, db.port)
	run("upgrade")

	differing := len(s.faults())
	s.await("each difference is reported", s.unreported)
	s.followAdvice(30 * time.Second)
	s.awaitNoNotice()
	expect.Equal(t, len(s.commands) <= 2, true, s.commands)
	expect.Equal(t, s.faults(), nil)
	mustSluice(t, "source", "verify", "shop", "--url", s.nodes[2].rest)

	tables := len(s.silverTables())
	expect.Equal(t, tables > 25 && differing > 0, true, "the application has too few rows")
	t.Logf("FIGURE %s behind Debezium: %d tables, of which %d differed after the upgrade; %d commands and %d signals", name, tables,
		differing, len(s.commands), s.records("shop-signal"))
}

// TestRealSnapshotsAgainstMigrations checks that a sink requests no snapshot of MariaDB by itself. It then starts migrations just after
// signals, which usually breaks Debezium. The sink must report that, or else end with the right rows.
func TestRealSnapshotsAgainstMigrations(t *testing.T) {
	const rounds = 10

	db := startAppMariaDB(t)
	db.exec("CREATE TABLE stock (id int PRIMARY KEY, n int); INSERT INTO stock SELECT seq, 0 FROM seq_1_to_20")
	db.exec(`CREATE TABLE holds (id int PRIMARY KEY, stock int, FOREIGN KEY (stock) REFERENCES stock (id) ON DELETE CASCADE);
		INSERT INTO holds VALUES (1, 19), (2, 20)`)
	s := startBehindDebezium(t, db, db.port)

	random := rand.New(rand.NewPCG(envSeed(t, "SLUICE_SEED", 1), 0))
	migrate := func(round int) {
		var script strings.Builder
		for step := range 20 {
			fmt.Fprintf(&script, "DO sleep(%.3f); UPDATE stock SET n = n + 1 WHERE id = 1; ALTER TABLE stock ADD c%d_%d int DEFAULT 1;",
				random.Float64()/5, round, step)
		}
		db.exec(script.String())
	}

	db.exec("DELETE FROM stock WHERE id = 20") // MariaDB does not log the cascade.
	migrate(0)
	s.await("each difference is reported", s.unreported)
	s.followAdvice(20 * time.Second)
	expect.Equal(t, len(s.commands), 1)
	expect.Equal(t, s.records("shop-signal"), 1, "only the command sends a signal")

	for round := 1; round <= rounds; round++ {
		signals := s.records("shop-signal")
		mustSluice(t, "source", "snapshot", "shop", "shop.stock", "--url", s.nodes[0].rest)
		proc.Eventually(t, upgradeTimeout, "the signal is sent", func() (bool, string) { return s.records("shop-signal") > signals, "" })
		migrate(round)

		last := fmt.Sprintf(`"c%d_19"`, round)
		db.exec("UPDATE stock SET n = n + 1")
		s.await("Debezium has passed the migration, or has failed", func() []string {
			if s.hasDebeziumFailed() || strings.Contains(strings.Join(s.rowsOf(s.silverTables()["stock"]), ""), last) {
				return nil
			}
			return []string{"silver has no column " + last}
		})

		if s.hasDebeziumFailed() {
			t.Logf("FIGURE snapshots against migrations: Debezium has failed in round %d", round)
			s.nodes[0].awaitAnswer(t, "GET", "/sluice/v1/connectors/shop/notices", nil, "heartbeats-stopped")
			return
		}
	}

	s.followAdvice(20 * time.Second)
	t.Logf("FIGURE snapshots against migrations: Debezium has survived %d rounds", rounds)
}
