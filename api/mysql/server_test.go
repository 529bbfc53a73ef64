package mysql

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/text/textfile"
)

func open(t *testing.T, o Options) *client {
	t.Helper()
	c, err := connect(t, start(t, o), login{user: "ana", database: "silver"})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestAliases checks that a name with _ for dots has the rights of the table, and not its own.
func TestAliases(t *testing.T) {
	t.Parallel()
	o := shop(t)
	o.Enter = func(_ context.Context, l Login) (Caller, error) {
		return Caller{
			Name: l.User,
			Reads: func(table string) error {
				if table != "silver/"+l.User {
					return errors.New("not granted")
				}
				return nil
			},
		}, nil
	}

	address := start(t, o)
	for user, may := range map[string]bool{"shop.public.orders": true, "shop_public_orders": false} {
		c, err := connect(t, address, login{user: user, password: "x"})
		if err != nil {
			t.Fatal(err)
		}

		for _, statement := range []string{"SELECT id FROM silver.shop_public_orders", "SHOW KEYS FROM silver.shop_public_orders",
			"SELECT id FROM public.orders",
			"SELECT column_name FROM information_schema.key_column_usage WHERE table_name = 'shop_public_orders'"} {
			if got, err := c.query(statement); (err == nil && len(got) > 1) != may {
				t.Errorf("with the right to %s: %s: %q, %v", user, statement, got, err)
			}
		}
	}
}

// TestValues: each type arrives exactly, as text and as prepared statements have it.
func TestValues(t *testing.T) {
	t.Parallel()
	c := open(t, shop(t))
	for query, want := range map[string][]string{
		"SELECT * FROM types": {"a|b|c|d|e|f|g|h", "-128|-32768|-2147483648|-9223372036854775808|0.5|1e300|2026-01-01 12:00:00.000000|[1,null]"},
		"SELECT * FROM `shop.public.orders` ORDER BY id": {"id|status|total|placed_at|shipped_on|express|_cdc_sequence",
			"1|PAID|10.50|2026-01-01 12:00:00.000000|2026-01-02|1|\x00\xff", `2|it's \ new|-0.05|2026-04-01 12:00:00.000001|NULL|0|NULL`,
			"3|NULL|NULL|NULL|NULL|NULL|NULL"},
		"SELECT id FROM `shop.public.orders` WHERE id > 5": {"id"},
	} {
		got, err := c.query(query)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q %v", query, got, err)
		}
		packed, err := c.run(query)
		if err != nil || strings.ReplaceAll(strings.Join(packed, "\n"), "1"+strings.Repeat("0", 300), "1e300") != strings.Join(want, "\n") {
			t.Errorf("%s, prepared: %q %v", query, packed, err)
		}
	}

	got, err := c.run("SELECT id FROM `shop.public.orders` WHERE total > ? AND status = ? AND (? IS NULL OR express = true)", "10.49",
		"PAID", "")
	if err != nil || !slices.Equal(got, []string{"id", "1"}) {
		t.Errorf("with parameters: %q %v", got, err)
	}
}

// TestDialect runs queries with syntax and functions that are specific to MySQL.
func TestDialect(t *testing.T) {
	t.Parallel()
	c := open(t, shop(t))
	day := func(x string) string { return "SELECT " + x + " FROM `shop.public.orders` WHERE id = 2" }
	for query, want := range map[string]string{
		`SELECT 'it\'s', "a""b", 'a\\b', N'x', _utf8mb4'ü', 'a\tb' FROM dual`:                                      "it's|a\"b|a\\b|x|ü|a\tb",
		"SELECT id FROM `shop.public.orders` WHERE status = 'it\\'s \\\\ new'":                                     "2",
		`SELECT id FROM "shop.public.orders" WHERE express = 1`:                                                    "1",
		"SELECT /* a comment */ 1 -- and another\n + 1 # and one more":                                             "2",
		"SELECT id AS `a b`, 2 AS \"c\" FROM silver.`shop.public.orders` ORDER BY 1 LIMIT 1, 18446744073709551615": "2|2\n3|2",
		"SELECT concat('a', NULL), locate('b', 'ab'), datediff('2026-01-03', '2026-01-01'), ifnull(NULL, 5)":       "NULL|2|2|5",
		"SELECT convert('12', signed), cast('3' AS unsigned integer), convert('1.255', decimal(5,2))":              "12|3|1.26",
		day("DATE_ADD(DATE(placed_at), INTERVAL HOUR(placed_at) HOUR)"):                                            "2026-04-01 12:00:00.000000",
		day("DATE(DATE_SUB(placed_at, INTERVAL DAYOFWEEK(placed_at) - 1 DAY))"):                                    "2026-03-29",
		day("DATE(DATE_SUB(placed_at, INTERVAL DAYOFYEAR(placed_at) - 1 DAY))"):                                    "2026-01-01",
		day("MAKEDATE(YEAR(placed_at), 1) + INTERVAL QUARTER(placed_at) QUARTER - INTERVAL 1 QUARTER"):             "2026-04-01",
		day("STR_TO_DATE(CONCAT(YEARWEEK(placed_at), ' Sunday'), '%X%V %W')"):                                      "2026-03-29",
		day("STR_TO_DATE(CONCAT(DATE_FORMAT(placed_at, '%Y-%m'), '-01'), '%Y-%m-%d')"):                             "2026-04-01",
		day("UNIX_TIMESTAMP(placed_at) DIV 86400 * 86400"):                                                         "1775001600",
		day("TIMESTAMPDIFF(DAY, '2026-03-30 13:00:00', placed_at)"):                                                "1",
		day("weekday(placed_at)"): "2",
		"SELECT id FROM `shop.public.orders` WHERE placed_at BETWEEN FROM_UNIXTIME(1767268800) AND FROM_UNIXTIME(1767268801)": "1",
		"SELECT database(), @@session.autocommit, @@time_zone, " +
			"user()": "silver|1|+00:00|ana@%",
		"SELECT id x FROM `shop.public.orders` HAVING x = 3":                                                                     "3",
		"SELECT d, count(*) FROM (SELECT DATE(placed_at) d FROM `shop.public.orders` WHERE express = 1) AS v GROUP BY d":         "2026-01-01|1",
		"SELECT n FROM (SELECT column_name n, table_name FROM information_schema.columns WHERE table_schema = 'gold') t LIMIT 1": "status",
		"WITH w AS (SELECT dayofweek(CAST('2026-01-04' AS date)) AS d) SELECT a.d, b.d FROM w a JOIN w b ON a.d = b.d":           "1|1",
		"SELECT revenue FROM gold.revenue": "10.50",
	} {
		got, err := c.query(query)
		if err != nil || strings.Join(got[1:], "\n") != want {
			t.Errorf("%s: %q %v, want %q", query, got, err, want)
		}
	}
}

// TestRefused checks that unsupported statements are refused with an explanation, and that the connection remains
// usable.
func TestRefused(t *testing.T) {
	t.Parallel()
	c := open(t, shop(t))
	for query, want := range map[string]string{
		"DELETE FROM revenue":                            "1290",
		"DROP TABLE revenue":                             "DROP is refused",
		"SELECT 1; DROP TABLE revenue":                   "1064",
		"":                                               "1065",
		"SELECT * FROM nix":                              "the lake has no table silver.nix",
		"SELECT x FROM gold.revenue":                     "there is no column",
		"SELECT 1 FROM `../../etc`":                      "no table of the lake",
		"SELECT @@nix":                                   "there is no variable @@nix",
		"SELECT @mine":                                   "user variables",
		"SET GLOBAL x = 1":                               "1227",
		"SET time_zone = 'Europe/Berlin'":                "always UTC",
		"SELECT convert_tz(now(), 'UTC', 'CET')":         "always UTC",
		"USE nix":                                        "there is no database",
		"EXPLAIN ANALYZE SELECT 1":                       "write EXPLAIN SELECT",
		"SHOW MASTER STATUS":                             "SHOW MASTER STATUS is not supported",
		"SELECT * FROM information_schema.nix":           "information_schema has no table",
		"KILL 4711":                                      "connection 4711 does not exist",
		"SELECT 'open":                                   "not closed",
		"SHOW COLUMNS FROM a.":                           "no table silver.a",
		"SELECT 1 + interval_of()":                       "interval_of",
		"WITH FROM information_schema.triggers x":        "1064",
		"WITH a FROM information_schema.triggers SELECT": "1064",
		"SELECT " + strings.Repeat("INTERVAL (", 50_000): "1064",
		"SELECT CAST(status AS signed) FROM `shop.public.orders`": "does not fit",
	} {
		if _, err := c.query(query); want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %v, want %q", query, err, want)
		}
	}

	for letter := range byte(40) {
		switch letter {
		case comQuit, comQuery, comLongData, comClose, comStatistics, comFieldList, comPrepare:
			continue // these have no answer, or others tests
		}
		if _, err := c.ask(letter, []byte{1}); letter == comExecute && err == nil {
			t.Error("a statement that was not prepared is run")
		}
	}

	if got, err := c.query("SELECT 1"); err != nil || got[1] != "1" {
		t.Errorf("after all of these: %q %v", got, err)
	}
}

// TestEnter checks passwords with and without TLS from newer and older clients, and the rights to rows and names.
func TestEnter(t *testing.T) {
	t.Parallel()
	o := shop(t)
	o.Enter = func(_ context.Context, l Login) (Caller, error) {
		if l.User != "ana" || l.Password != "correct horse" {
			return Caller{}, errors.New("the name or the password is wrong")
		}

		return Caller{
			Name: l.User,
			Reads: func(table string) error {
				if strings.HasPrefix(table, "gold/") {
					return nil
				}
				return errors.New("ana may not read the table " + table)
			},
		}, nil
	}

	ca, cert, key := proc.NewAuthority(t, "ca").Issue(t, "localhost", nil)
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	trust, err := textfile.Authorities(ca)
	if err != nil {
		t.Fatal(err)
	}

	plain := start(t, o)
	o.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	secure := start(t, o)
	for _, old := range []bool{false, true} {
		for address, conf := range map[string]*tls.Config{plain: nil, secure: {RootCAs: trust, ServerName: "127.0.0.1"}} {
			good := login{user: "ana", password: "correct horse", database: "gold", tls: conf, old: old}
			c, err := connect(t, address, good)
			if err != nil {
				t.Fatalf("old %v, TLS %v: %v", old, conf != nil, err)
			}
			if got, err := c.query("SHOW TABLES"); err != nil || !slices.Equal(got, []string{"Tables_in_gold", "revenue"}) {
				t.Errorf("gold has %q %v", got, err)
			}
			if got, err := c.query("SELECT count(*) FROM information_schema.columns WHERE table_schema = 'silver'"); err != nil || got[1] != "0" {
				t.Errorf("columns of tables that the user may not read are listed: %q %v", got, err)
			}

			for _, q := range []string{"SELECT * FROM silver.types", "DESCRIBE silver.types", "SHOW CREATE TABLE silver.types"} {
				if _, err := c.query(q); err == nil || !strings.Contains(err.Error(), "may not read") {
					t.Errorf("%s: %v", q, err)
				}
			}

			for _, bad := range []string{"", "wrong", "correct horse ", strings.Repeat("x", 200)} {
				l := good
				l.password = bad
				if _, err := connect(t, address, l); err == nil || !strings.Contains(err.Error(), "1045") {
					t.Errorf("password %q: %v", bad, err)
				}
			}
		}
	}
}

// TestBadBytes checks that invalid data only ends its own connection.
func TestBadBytes(t *testing.T) {
	t.Parallel()
	address := start(t, shop(t))
	for _, bytes := range []string{"GET / HTTP/1.1\r\n\r\n", "\x00\x00\x00\x01", "\xff\xff\xff\x01", "\x04\x00\x00\x01\x00\x02\x00\x00",
		"\x30\x00\x00\x01" + strings.Repeat("\xff", 48)} {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write([]byte(bytes)); err != nil {
			t.Error(err)
		}
		if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
			t.Error(err)
		}

		_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
		for buf := make([]byte, 1000); err == nil; {
			_, err = conn.Read(buf) // until the server closes
		}
		if late, ok := errors.AsType[net.Error](err); ok && late.Timeout() {
			t.Errorf("%q: the connection stays open", bytes)
		}
		_ = conn.Close()
	}

	c, err := connect(t, address, login{user: "ana"})
	if err != nil {
		t.Fatal(err)
	}

	c.seq = 0
	c.must(c.send(append([]byte{comQuery}, strings.Repeat(" ", maxCommand)...)))
	if p := c.answer(); p[0] != 0xff || !strings.Contains(string(p), "exceeds") {
		t.Errorf("a command that is too large: %q", p)
	}
	if got, err := c.query("SELECT 1"); err != nil || len(got) != 2 {
		t.Errorf("after it: %q %v", got, err)
	}
}

// TestManyClients checks that a client beyond the limit gets an error that says so, and that closed connections make
// room for others.
func TestManyClients(t *testing.T) {
	t.Parallel()
	address := start(t, shop(t))
	var all []*client
	for range maxClients {
		c, err := connect(t, address, login{user: "ana"})
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, c)
	}

	if _, err := connect(t, address, login{user: "ana"}); err == nil || !strings.Contains(err.Error(), "1040") {
		t.Errorf("one too many: %v", err)
	}
	if _, err := all[0].query(fmt.Sprintf("KILL %d", 2)); err != nil {
		t.Error(err)
	}

	for {
		if _, err := connect(t, address, login{user: "ana"}); err == nil {
			return // the test's time limit ends a vain wait
		}
	}
}

// TestFind checks that queries for a key use the index.
func TestFind(t *testing.T) {
	t.Parallel()
	o := shop(t)
	var asked atomic.Int64
	o.Find = func(context.Context, *delta.Snapshot, []connectors.Value) (rows.Place, error) {
		asked.Add(1)
		return rows.Place{}, errors.New("unknown")
	}

	got, err := open(t, o).query("SELECT status FROM `shop.public.orders` WHERE id = 1")
	if err != nil || got[1] != "PAID" || asked.Load() == 0 {
		t.Errorf("%q %v, and the index was asked %d times", got, err, asked.Load())
	}
}

// TestKillWhereAllIsBusy checks that KILL does not wait for a place among the running queries.
func TestKillWhereAllIsBusy(t *testing.T) {
	t.Parallel()
	s := New(shop(t))
	for range maxQueries {
		s.slots <- struct{}{}
	}

	address := serve(t, s)
	waits, err := connect(t, address, login{user: "ana"})
	if err != nil {
		t.Fatal(err)
	}
	other, err := connect(t, address, login{user: "ana"})
	if err != nil {
		t.Fatal(err)
	}

	done := make(chan error, 1)
	go func() {
		waits.seq = 0
		err := waits.send(append([]byte{comQuery}, "SELECT * FROM gold.revenue"...))
		if err == nil {
			_, err = waits.read(1000)
		}
		done <- err
	}()

	for ended := false; !ended; {
		if _, err := other.query("KILL QUERY 1"); err != nil {
			t.Fatal(err)
		}

		select {
		case err := <-done:
			ended = true
			if err != nil {
				t.Error(err)
			}
		case <-time.After(time.Millisecond): // it may not have begun
		}
	}
}

// TestPrepareRunsNothing checks that a statement that changes settings does so when it is executed, not when it is
// prepared.
func TestPrepareRunsNothing(t *testing.T) {
	t.Parallel()
	address := start(t, shop(t))
	victim, err := connect(t, address, login{user: "ana"})
	if err != nil {
		t.Fatal(err)
	}

	c, err := connect(t, address, login{user: "ana", database: "silver"})
	if err != nil {
		t.Fatal(err)
	}

	shows := func(query, want string) {
		t.Helper()
		if got, err := c.query(query); err != nil || strings.Join(got[1:], " ") != want {
			t.Errorf("%s: %q %v, want %s", query, got, err, want)
		}
	}

	const ids = "SELECT id FROM silver.`shop.public.orders`"
	for _, s := range []struct{ statement, query, before, after string }{
		{"USE gold", "SELECT database()", "silver", "gold"},
		{"SET sql_select_limit = 1", ids, "1 2 3", "1"},
		{"SET sql_select_limit = DEFAULT", ids, "1", "1 2 3"},
	} {
		id, _, err := c.prepare(s.statement)
		c.must(err)
		shows(s.query, s.before)
		_, err = c.ask(comExecute, append(id, 0, 1, 0, 0, 0))
		c.must(err)
		shows(s.query, s.after)
	}

	id, _, err := c.prepare("KILL 1")
	c.must(err)
	if _, err := victim.query("SELECT 1"); err != nil {
		t.Error(err)
	}

	_, err = c.ask(comExecute, append(id, 0, 1, 0, 0, 0))
	c.must(err)
	if _, err := victim.read(1000); err == nil {
		t.Error("the connection is still open")
	}
	if _, _, err := c.prepare("DROP TABLE revenue"); err == nil || !strings.Contains(err.Error(), "DROP is refused") {
		t.Errorf("what can never be run is prepared: %v", err)
	}
}

// TestLongParameters checks that parameters sent in several parts are complete, or refused.
func TestLongParameters(t *testing.T) {
	t.Parallel()
	c := open(t, shop(t))
	c.seq = 0
	c.must(c.send(append([]byte{comPrepare}, "SELECT length(?)"...)))
	p := c.answer()
	id := p[1:5]
	for range p[5] + p[7] { // columns and parameters
		c.answer()
	}

	for _, n := range []int{1000, maxCommand/2 + 1, 10} {
		for range 2 {
			c.seq = 0
			c.must(c.send(append(append(append([]byte{comLongData}, id...), 0, 0), strings.Repeat("x", n)...)))
		}
		got, err := c.ask(comExecute, append(append([]byte(nil), id...), 0, 1, 0, 0, 0, 0, 1, typeVarString, 0))

		if n > maxCommand/2 {
			if err == nil || !strings.Contains(err.Error(), "1153") {
				t.Errorf("2 × %d bytes: %v %v", n, got, err)
			}
		} else if err != nil || got[1] != fmt.Sprint(2*n) {
			t.Errorf("2 × %d bytes: %v %v", n, got, err)
		}
	}
}
