package cli

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
)

// A repair that needs no snapshot sets silver.keys. That must not hide the next change of the key.
func TestKeyChangesTwice(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	br.Topic("t", 1)
	lsn, table := 0, filepath.Join(o.dir, "lake/silver/t")
	op, snapshot := "c", "false"
	send := func(key, row string) {
		lsn += 10
		br.Put(broker.Rec("t", 0, key, cdctest.Event{Op: op, After: row, Snapshot: snapshot, LSN: lsn}.String()))
	}

	send(`{"id":1}`, `{"id":1,"a":1}`)
	o.run(0, "connector create t commit.interval.ms=50 topics=t silver.rebuild.automatic=false") // That could overtake the advised rebuild.
	o.awaitRows(table, 1)
	send(`{"id":1,"a":2}`, `{"id":1,"a":2}`)
	o.until("connector letters t", "1 open")
	o.run(0, o.advisedRebuild("t"), "2 rows. It had 1")
	o.until("connector letters t", "0 open")
	op, snapshot = "r", "incremental" // The old rows lack the next key, so they must arrive again.

	for tenant := range 3 {
		row := fmt.Sprintf(`{"id":1,"a":2,"tenant":%d}`, tenant)
		send(row, row)
	}
	o.until("connector letters t", "3 open")
	o.run(0, o.advisedRebuild("t"), "3 rows. It had 2")
	o.until("connector letters t", "0 open")
}

func TestAppendingWithALeftoverKeySaysHowToKeepEveryRecord(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	br.Topic("clicks", 1)
	for i := range 6 {
		br.Put(broker.Rec("clicks", 0, "", fmt.Sprintf(`{"user":%d,"page":%d}`, i/5, i)))
	}

	o.run(0, "connector create web commit.interval.ms=50 topics=clicks silver.keys=user", "!only the first")
	o.awaitRows(filepath.Join(o.dir, "lake/silver/clicks"), 2)

	o.run(1, "table rebuild clicks --undo --yes", "sluice table rebuild silver/clicks --yes PROPERTY=VALUE")

	const fix = "table rebuild silver/clicks --connector web --yes cdc.format=append silver.keys="
	o.run(0, "connector put web --patch cdc.format=append", "only the first record of each key", fix)
	o.run(0, "table rebuild clicks --yes", fix, "2 rows. It had 2")
	o.run(0, fix, "6 rows. It had 2", "!only the first")
}

// advisedRebuild returns the rebuild that the open letters of a connector advise.
func (o *operator) advisedRebuild(name string) string {
	o.t.Helper()
	var report apitypes.DeadLetterReport
	if err := json.Unmarshal([]byte(o.run(0, "connector letters -o json "+name)), &report); err != nil {
		o.t.Fatal(err)
	}

	command := regexp.MustCompile("sluice (table rebuild [^`]*)").FindStringSubmatch(report.Groups[0].Reason)
	if command == nil {
		o.t.Fatalf("%s: %s", name, report.Groups[0].Reason)
	}
	return command[1]
}

// The command in a dead letter gives a table a key that its earlier events lack, a key of another type, or none. A return to the former
// key is not ignored.
func TestKeyBeginsANewLife(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	for name, c := range map[string]struct{ key, row string }{
		"surrogate": {`{"uid":%d}`, `{"id":1,"uid":%d}`},
		"retyped":   {`{"id":"k%d"}`, `{"id":"k%d"}`},
		"keyless":   {"", `{"id":1,"v":%d}`},
	} {
		lsn := 0
		send := func(op, snapshot, key, row string) {
			lsn += 10
			br.Put(broker.Rec(name, 0, key, cdctest.Event{Op: op, After: row, Snapshot: snapshot, LSN: lsn}.String()))
		}

		br.Topic(name, 1)
		table := filepath.Join(o.dir, "lake/silver", name)
		send("c", "false", `{"id":1}`, `{"id":1}`)
		o.run(0, "connector create "+name+" commit.interval.ms=50 topics="+name)
		o.awaitRows(table, 1)

		for i := range 3 {
			key := ""
			if c.key != "" {
				key = fmt.Sprintf(c.key, i)
			}
			send("r", "incremental", key, fmt.Sprintf(c.row, i))
		}

		o.until("connector letters "+name, "3 open")
		o.run(0, o.advisedRebuild(name), "3 rows. It had 1")
		o.until("connector letters "+name, "0 open, 3 resolved")
		send("c", "false", `{"id":2}`, `{"id":2}`)
		o.until("connector letters "+name+" --state all", map[bool]string{true: "3 resolved", false: "1 open"}[name == "retyped"])
		if name == "retyped" { // a text key takes the number
			o.awaitRows(table, 4)
		}
	}
}
