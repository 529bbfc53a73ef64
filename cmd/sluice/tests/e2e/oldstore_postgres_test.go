//go:build real

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
)

// This file has the same bank in PostgreSQL, where a command updates the account and inserts its event in one statement.

const (
	bankTables = `
CREATE TABLE events AS
  SELECT i / (:open * :each) * :open + i % :open AS id, i / :open % :each + 1 AS version, md5(i::text)::uuid AS event_id,
    'Deposited' AS type, jsonb_build_object('amount', 7, 'balance', 7 * (i / :open % :each + 1)) AS data, now() AS created_at
  FROM generate_series(0, :size - 1) i;
ALTER TABLE events ADD PRIMARY KEY (id, version);
CREATE TABLE accounts AS SELECT id, max(version) AS version, 7 * count(*) AS balance, 'owner of ' || id AS owner FROM events GROUP BY id;
ALTER TABLE accounts ADD PRIMARY KEY (id)`
	bankDeposit = `\set id random(0, :active - 1) * :step
WITH a AS (UPDATE accounts SET version = version + 1, balance = balance + 7 WHERE id = :id RETURNING *)
INSERT INTO events SELECT id, version, gen_random_uuid(), 'Deposited', jsonb_build_object('amount', 7, 'balance', balance), now() FROM a;
`
	bankNewColumn = `
ALTER TABLE accounts ADD latest bigint;
UPDATE accounts a SET latest =
  (SELECT (data->>'amount')::bigint FROM events WHERE id = a.id AND type = 'Deposited' ORDER BY version DESC LIMIT 1)`
)

func (s *oldStore) psql(statement string) string {
	out, err := s.postgres.psql(statement)
	if err != nil {
		s.b.Fatalf("%s: %v: %s", statement, err, out)
	}
	return out
}

// fillPostgres starts a server with as many events. Like the broker, it does not wait for the disk.
func (s *oldStore) fillPostgres() {
	s.postgres = startPostgres(s.b, "off")
	numbers := strings.NewReplacer(":open", strconv.Itoa(openAccounts), ":each", strconv.Itoa(accountEvents), ":size", strconv.Itoa(s.size))
	s.psql(numbers.Replace(bankTables))
	s.psql("VACUUM ANALYZE")
	s.psql("CHECKPOINT")
}

// sessionsCPU returns the CPU time of the sessions that have ended, which Linux adds to that of the server's children.
func (s *oldStore) sessionsCPU() time.Duration {
	pid := s.psql(`SELECT split_part(pg_read_file('postmaster.pid'), E'\n', 1)`)
	time.Sleep(time.Second)

	fields := strings.Fields(string(expect.Must(os.ReadFile("/proc/" + pid + "/stat"))))
	return time.Duration(expect.Must(strconv.Atoi(fields[15]))+expect.Must(strconv.Atoi(fields[16]))) * 10 * time.Millisecond
}

func (s *oldStore) measurePostgres() {
	plan := s.psql("EXPLAIN (ANALYZE, BUFFERS) SELECT * FROM events WHERE id = 1 ORDER BY version")
	s.figure("PostgreSQL, pages of 8 KiB for an aggregate's %d events: %s", accountEvents, regexp.MustCompile(`shared .*`).FindString(plan))

	began := time.Now()
	s.psql(bankNewColumn)
	s.figure("PostgreSQL, a new column from each aggregate's last deposit, with the table locked: %.1f s", time.Since(began).Seconds())

	script := filepath.Join(s.b.TempDir(), "deposit.sql")
	expect.NoError(s.b, os.WriteFile(script, []byte(bankDeposit), 0o600))
	args := fmt.Sprintf("-n -M prepared -h 127.0.0.1 -p %s -U postgres -c %d -t %d -D active=%d -D step=%d -f",
		s.postgres.port, bankClients, s.commands/bankClients, s.active, s.size/accountEvents/s.active)

	before := s.sessionsCPU()
	out, err := exec.Command(filepath.Join(s.postgres.bin, "pgbench"), append(strings.Fields(args), script, "postgres")...).CombinedOutput()
	if err != nil {
		s.b.Fatalf("pgbench: %v: %s", err, out)
	}

	s.figure("PostgreSQL: %.0f commands per CPU second of its sessions; %s", float64(s.commands)/(s.sessionsCPU()-before).Seconds(),
		strings.Join(regexp.MustCompile(`latency average.*|tps = \d+`).FindAllString(string(out), -1), ", "))
}
