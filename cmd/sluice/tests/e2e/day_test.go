package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/columnar/schematest"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestSecondDay plays a day on 20 tables of one connector: a key changes, a column and a table are renamed, a dead letter is repaired
// and a person is erased. The operator only pastes the commands that messages give. The tasks of the other 16 tables never restart, and
// get changes all the while.
func TestSecondDay(t *testing.T) {
	b := broker.Start(t)
	playSecondDay(t, b, newNode(t, b.Servers()))
}

// day is the source database, the node and its operator.
type day struct {
	*node
	t      *testing.T
	broker *broker.Broker
	bucket objstore.Bucket
	bin    string // a folder with the command sluice
	lsn    atomic.Int64
}

// row has columns that are text, except for id.
type row map[string]any

// change sends an event of Debezium with its schema. key names the columns of the key.
func (d *day) change(table, op string, r row, key ...string) {
	schemaOf := func(name string, columns []string) map[string]any {
		var fields []any
		for _, c := range columns {
			kind := "string"
			if c == "id" {
				kind = "int32"
			}
			fields = append(fields, map[string]any{"field": c, "type": kind, "optional": c != "id"})
		}
		return map[string]any{"type": "struct", "field": name, "optional": true, "fields": fields}
	}

	text := func(schema map[string]any, payload any) string {
		b, err := json.Marshal(map[string]any{"schema": schema, "payload": payload})
		if err != nil {
			d.t.Error(err)
		}
		return string(b)
	}

	columns, keyText := slices.Sorted(maps.Keys(r)), ""
	if len(key) > 0 {
		values := maps.Clone(r)
		maps.DeleteFunc(values, func(c string, _ any) bool { return !slices.Contains(key, c) })
		keyText = text(schemaOf("", key), values)
	}

	source := map[string]any{
		"connector": "postgresql",
		"name":      "shop",
		"db":        "shop",
		"schema":    "public",
		"table":     table,
		"ts_ms":     time.Now().UnixMilli(),
		"lsn":       d.lsn.Add(100),
	}

	envelope := map[string]any{
		"type":   "struct",
		"name":   "shop.public." + table + ".Envelope",
		"fields": []any{schemaOf("before", columns), schemaOf("after", columns)},
	}
	rec := broker.Rec("shop.public."+table, 0, keyText, text(envelope, map[string]any{"op": op, "before": nil, "after": r, "source": source}))
	if err := d.broker.Client().ProduceSync(context.Background(), rec).FirstErr(); err != nil {
		d.t.Error(err)
	}
}

// paste runs a line in a shell, and returns what it prints.
func (d *day) paste(line string) string {
	d.t.Helper()
	cmd := exec.Command("sh", "-ec", line)
	cmd.Env = append(os.Environ(), "PATH="+d.bin+string(os.PathListSeparator)+os.Getenv("PATH"), "SLUICE_URL="+d.rest)
	out, err := cmd.CombinedOutput()
	if err != nil {
		d.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	d.t.Logf("%s $ %s\n%s", time.Now().Format(time.TimeOnly), line, out)
	return string(out)
}

func (d *day) get(path string, into any) string {
	d.t.Helper()
	status, text := d.call(d.t, "GET", "/sluice/v1/connectors/shop"+path, nil)
	if err := json.Unmarshal([]byte(text), into); status != 200 || err != nil {
		d.t.Fatalf("GET %s: %d %s", path, status, text)
	}
	return text
}

// repair waits for a notice about a table, and returns its repair.
func (d *day) repair(kind, table string) (repair string) {
	d.t.Helper()
	proc.Eventually(d.t, time.Minute, "there is a notice "+kind+" about "+table, func() (bool, string) {
		var notices []struct{ Kind, Table, Repair string }
		text := d.get("/notices", &notices)
		for _, n := range notices {
			if n.Kind == kind && strings.HasSuffix(n.Table, "."+table) {
				repair = n.Repair
			}
		}
		return repair != "", text
	})
	return repair
}

// followLetter reads the dead letters of a table as their notice says, and runs the command with which their reason ends.
func (d *day) followLetter(table string) {
	d.t.Helper()
	list, _, _ := strings.Cut(d.repair("dead-letters", table), "\n")
	var report apitypes.DeadLetterReport
	if err := json.Unmarshal([]byte(d.paste(list+" -o json")), &report); err != nil || len(report.Groups) != 1 {
		d.t.Fatalf("%+v, %v", report, err)
	}

	_, command, ok := strings.Cut(report.Groups[0].Reason, "run: ")
	if !ok {
		d.t.Fatalf("the reason has no command: %s", report.Groups[0].Reason)
	}
	d.paste(command)
}

// awaitRows waits until some columns of a table have these rows, each with its values separated by commas.
func (d *day) awaitRows(table, columns string, want ...string) {
	d.t.Helper()
	query := fmt.Sprintf(`SELECT %s FROM silver."shop.public.%s" ORDER BY %[1]s`, columns, table)
	proc.Eventually(d.t, time.Minute, fmt.Sprint(table, " has ", want), func() (bool, string) {
		_, text := d.call(d.t, "POST", "/sluice/v1/sql", map[string]string{"sql": query})
		var rows []row
		var got []string
		_ = json.Unmarshal([]byte(text), &rows) // an error has no rows

		for _, r := range rows {
			var values []string
			for c := range strings.SplitSeq(columns, ",") {
				values = append(values, fmt.Sprint(r[c]))
			}
			got = append(got, strings.Join(values, ","))
		}

		return slices.Equal(got, want), text
	})
}

// awaitHealthy waits until nothing needs attention.
func (d *day) awaitHealthy() {
	d.t.Helper()
	proc.Eventually(d.t, time.Minute, "the connector is healthy", func() (bool, string) {
		var h struct{ Health string }
		d.get("/health", &h)
		return h.Health == "ok", d.get("/notices", new(any))
	})
}

// quietTasks returns state and epoch of the tasks of the tables that the day does not concern.
func (d *day) quietTasks() (out []string) {
	var tasks []struct {
		Name, State string
		Epoch       int64
	}
	d.get("/tasks", &tasks)

	for _, t := range tasks {
		if strings.Contains(t.Name, ".quiet") {
			out = append(out, fmt.Sprint(t.Name, " ", t.State, " ", t.Epoch))
		}
	}

	return out
}

// objectsWith returns the objects of customers, of dead letters and of Sluice itself that have a text, also in a Parquet value.
func (d *day) objectsWith(text string) (found []string) {
	for _, prefix := range []string{"_sluice", "bronze/_dead_letters/", "bronze/shop.public.customers/", "silver/shop.public.customers/"} {
		found = append(found, d.objectsBelow(prefix, text)...)
	}
	return found
}

func (d *day) objectsBelow(prefix, text string) (found []string) {
	d.t.Helper()
	ctx := d.t.Context()
	var has func(v connectors.Value) bool
	has = func(v connectors.Value) bool {
		return strings.Contains(v.Str, text) || slices.ContainsFunc(v.Kids(), has)
	}

	for o, err := range d.bucket.List(ctx, prefix, "") {
		if err != nil {
			d.t.Fatal(err)
		}
		data, err := d.bucket.Get(ctx, o.Key)
		if err != nil {
			continue // it was deleted meanwhile
		}
		in := bytes.Contains(data, []byte(text))

		if f, err := columnar.OpenFile(ctx, bytes.NewReader(data), int64(len(data))); err == nil {
			for b, err := range f.Read(ctx, columnar.ReadOptions{}) {
				if err != nil {
					d.t.Fatal(err)
				}
				fields, err := schematest.FromArrowSchema(b.Record.Schema())
				for i := 0; err == nil && i < len(fields.Fields)*int(b.Record.NumRows()); i++ {
					col := i % len(fields.Fields)
					in = in || has(columnar.ValueAt(b.Record.Column(col), fields.Fields[col].Type, i/len(fields.Fields)))
				}
			}
		}

		if in {
			found = append(found, o.Key)
		}
	}

	return found
}

func playSecondDay(t *testing.T, b *broker.Broker, n *node) {
	d := &day{node: n, t: t, broker: b, bin: t.TempDir()}
	if err := os.Symlink(proc.Sluice(t), filepath.Join(d.bin, "sluice")); err != nil {
		t.Fatal(err)
	}
	var quiet []string
	for i := range 16 {
		quiet = append(quiet, fmt.Sprintf("quiet%02d", i))
	}

	for _, table := range append([]string{"orders", "customers", "items", "payments"}, quiet...) {
		b.Topic("shop.public."+table, 1)
	}

	const secret = "ana@forget.example"
	for i, email := range []string{secret, "bo@example.org", "cy@example.org"} {
		d.change("customers", "c", row{"id": i + 1, "mail": email}, "id")
		d.change("orders", "c", row{"id": i + 1, "region": "eu", "state": "new"}, "id")
		d.change("items", "c", row{"id": i + 1, "title": fmt.Sprint("item", i+1)}, "id")
		d.change("payments", "c", row{"id": i + 1, "paid": "no"}, "id")
	}

	// The quiet tables change in turn. All at once would be more commits than a slow store takes.
	round, last := 0, map[string]string{}
	busy := func() {
		table, op := quiet[round%len(quiet)], "u"
		round++
		if last[table] == "" {
			op = "c"
		}
		last[table] = fmt.Sprint(round)
		d.change(table, op, row{"id": 1, "v": last[table]}, "id")
	}

	for range quiet {
		busy()
	}

	n.start(t)
	n.ready(t)
	var err error
	d.bucket, err = stores.Open(t.Context(), n.lake)
	if err != nil {
		t.Fatal(err)
	}
	defer d.bucket.Close()

	d.paste(`sluice connector create shop 'topics.regex=shop\.public\..*' commit.interval.ms=100`)

	var before []string
	var others sync.WaitGroup

	// step runs a part of the day while the other tables change. Afterwards these are up to date, by the same runs of their tasks.
	step := func(name string, do func()) {
		t.Helper()
		t.Log(name)
		ctx, done := context.WithCancel(t.Context())
		defer others.Wait()
		defer done()

		others.Go(func() {
			for ctx.Err() == nil {
				busy()
				select {
				case <-ctx.Done():
				case <-time.After(300 * time.Millisecond):
				}
			}
		})

		do()
		done()
		others.Wait()
		for _, table := range quiet {
			d.awaitRows(table, "v", last[table])
		}

		d.awaitHealthy()
		if now := d.quietTasks(); before == nil {
			before = now
		} else if !slices.Equal(now, before) || len(now) != 2*len(quiet) {
			t.Fatalf("%s: the other tasks were\n%q and are\n%q", name, before, now)
		}
	}

	step("the morning", func() {
		d.awaitRows("orders", "id", "1", "2", "3")
		d.awaitRows("items", "id", "1", "2", "3")
		d.awaitRows("payments", "id", "1", "2", "3")
		d.awaitRows("customers", "id", "1", "2", "3")
		proc.Eventually(t, time.Minute, "all tasks run", func() (bool, string) {
			tasks := fmt.Sprint(d.quietTasks())
			return strings.Count(tasks, " RUNNING ") == 2*len(quiet), tasks
		})
	})

	step("a key changes", func() {
		d.change("orders", "c", row{"id": 1, "region": "us", "state": "new"}, "region", "id")
		d.change("orders", "u", row{"id": 2, "region": "eu", "state": "paid"}, "region", "id")
		d.awaitRows("orders", "id,region,state", "1,eu,new", "1,us,new", "2,eu,paid", "3,eu,new")
	})

	step("a column is renamed", func() {
		d.change("customers", "u", row{"id": 2, "email": "bo@example.com"}, "id")
		d.paste(d.repair("column-renamed", "customers"))
		d.awaitRows("customers", "id,email", "1,"+secret, "2,bo@example.com", "3,cy@example.org")
	})

	step("a table is renamed", func() {
		b.Topic("shop.public.products", 1)
		d.change("products", "u", row{"id": 2, "title": "pen"}, "id")
		d.paste(d.repair("table-renamed", "products"))
		d.awaitRows("products", "id,title", "1,item1", "2,pen", "3,item3")
	})

	step("a dead letter is repaired", func() {
		d.change("payments", "u", row{"id": 1, "paid": "yes"})
		d.change("payments", "u", row{"id": 2, "paid": "yes"}, "id")
		d.followLetter("payments")
		d.awaitRows("payments", "id,paid", "1,yes", "2,yes", "3,no")
		table, err := delta.Open(t.Context(), d.bucket, "silver/shop.public.payments")
		if err != nil {
			t.Fatal(err)
		}

		for x := range table.Cached().Txns() {
			if strings.HasPrefix(x.AppID, "sluice-anew/") {
				t.Error("the table was rebuilt for one letter")
			}
		}
	})

	step("a person is erased", func() {
		d.change("customers", "u", row{"id": 1, "email": secret}) // her dead letter goes with her
		d.repair("dead-letters", "customers")
		if len(d.objectsWith(secret)) == 0 {
			t.Fatal("the search does not find the address")
		}

		d.paste("sluice table erase silver/shop.public.customers --key id=1 --yes")
		d.change("customers", "c", row{"id": 4, "email": "di@example.org"}, "id")
		d.awaitRows("customers", "id,email", "2,bo@example.com", "3,cy@example.org", "4,di@example.org")
		if found := d.objectsWith(secret); len(found) > 0 {
			t.Errorf("the address is still in %q", found)
		}
	})

	if text := d.paste("sluice connector letters shop"); !regexp.MustCompile(`0 open, [23] resolved, 1 dismissed`).MatchString(text) {
		t.Error(text)
	}
}
