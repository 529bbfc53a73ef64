//go:build real

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/demo/devbroker"
	"sluice.io/sluice/internal/demo/shop"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// releasedTable is a silver table in the folder of the first release.
type releasedTable struct {
	connector, folder, table string
	// current reports whether a row is one that the source has now. It is nil if the table has other rows than the source.
	current func(row map[string]json.RawMessage) bool
	// undefined names the columns whose values depend on the order in which partitions are read.
	undefined []string
}

func (r releasedTable) topic() string  { return "shop.public." + r.table }
func (r releasedTable) bronze() string { return r.folder + "bronze/" + r.topic() }
func (r releasedTable) silver() string { return r.folder + "silver/" + r.topic() }

func anyRow(map[string]json.RawMessage) bool         { return true }
func notDeleted(row map[string]json.RawMessage) bool { return string(row["_cdc_deleted"]) == "false" }
func notEnded(row map[string]json.RawMessage) bool   { return string(row["__END_AT"]) == "null" }

// releasedTables are the tables of the connectors that are not paused, those of "shop" first.
var releasedTables = []releasedTable{
	{connector: "shop", table: shop.Customers, current: anyRow},
	{connector: "shop", table: shop.Orders, current: anyRow},
	{connector: "shop", table: shop.OrderLines, current: anyRow},
	{connector: "cow", folder: "cow/", table: shop.Customers, current: notDeleted},
	{connector: "history", folder: "history/", table: shop.Orders, current: notEnded},
	// Its key is the name, which several customers share. An update that omits the notes means those of its own customer, but the table
	// keeps one row for each name, and a namesake from another partition may already have replaced that row. No merge can then know the
	// value, so D7 covers omitted values only under a key that is unique in the source. The values that events do contain are compared.
	{connector: "keyless", folder: "keyless/", table: shop.Customers, undefined: []string{"notes"}},
	{connector: "parted", folder: "parted/", table: shop.Orders},
}

// TestStepBack continues the Raft log and the lake of the first release with the current binary, then with that of the last
// release, and with the current one again. Each of them stops while some partitions are behind, so the next one needs
// the state of merges that it has left: halves of key changes, omitted values, and deletes that precede late events.
// No task may fail, and the rows must be those of the source. At the end all tables must equal those of a copy that
// only the current binary has continued.
func TestStepBack(t *testing.T) {
	dir := unpackRelease(t, firstRelease)
	old := releasedBinary(t, lastRelease)
	br, err := devbroker.Open(devbroker.Options{Dir: filepath.Join(dir, "broker")})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(br.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(br.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(client.Close)
	load := &shopLoad{Shop: roughShop(t, filepath.Join(dir, "shop.json"))}
	sent := load.ends()
	send := func(records []shop.Record) {
		t.Helper()
		if err := produce(client, records); err != nil {
			t.Fatal(err)
		}
		for _, r := range records {
			sent[r.Topic][r.Partition] = r.Offset + 1
		}
	}

	steps := func(count int) (out []shop.Record) {
		for range count {
			out = append(out, load.Next()...)
		}
		return out
	}

	n, lake := releasedNode(t, dir, br.Addr())
	var held []shop.Record
	for i, life := range []struct{ name, bin string }{{"the current binary", ""}, {"the last release", old}, {"the current one again", ""}} {
		t.Log("continues with", life.name)
		n.bin = life.bin
		n.start(t)
		n.ready(t)
		send(held)
		for range 12 { // a commit each
			send(steps(60))
			n.merged(t, lake, sent, releasedTables[:3])
		}

		send(load.Drain())
		n.merged(t, lake, sent, releasedTables)
		for _, r := range releasedTables {
			if r.current != nil {
				eventuallyRows(t, life.name+": "+r.silver(), load.Expected(r.table), func() []string {
					return source(t, slices.DeleteFunc(n.cat(t, r.silver()), func(row string) bool { return !r.current(members(t, row)) }))
				})
			}
		}

		held = nil
		if i < 2 {
			var now []shop.Record
			for _, r := range steps(1000) {
				if int(r.Partition)%2 == i {
					held = append(held, r)
				} else {
					now = append(now, r)
				}
			}

			needsState(t, held)
			send(now)
			n.merged(t, lake, sent, releasedTables)
			n.stopSound(t)
		}
	}

	n.everyOffsetOnce(t, sent)

	straight, straightLake := releasedNode(t, unpackRelease(t, firstRelease), br.Addr())
	straight.start(t)
	straight.ready(t)
	straight.merged(t, straightLake, sent, releasedTables)
	straight.stopSound(t)
	for _, r := range releasedTables {
		eventuallyRows(t, r.silver()+" compared with no step back", straight.values(t, r), func() []string { return n.values(t, r) })
	}
	n.stopSound(t)
}

// roughShop loads a saved shop and makes its mishaps frequent.
func roughShop(t *testing.T, path string) *shop.Shop {
	saved, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	usual, _ := json.Marshal(shop.Usual)
	rough, _ := json.Marshal(shop.Rough)
	if !bytes.Contains(saved, usual) {
		t.Fatalf("%s does not have the mishaps %s", path, usual)
	}

	s, err := shop.Load(bytes.NewReader(bytes.Replace(saved, usual, rough, 1)))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// needsState checks that the records that cross a change of binary include what the test is about.
func needsState(t *testing.T, held []shop.Record) {
	t.Helper()
	moved, omitted := 0, 0
	for _, r := range held {
		if slices.ContainsFunc(r.Headers, func(h shop.Header) bool { return strings.HasSuffix(h.Key, "key") }) {
			moved++
		}
		if bytes.Contains(r.Value, []byte("__debezium_unavailable_value")) {
			omitted++
		}
	}

	if moved == 0 || omitted == 0 {
		t.Fatalf("%d halves of key changes and %d omitted values are held back, want some of each", moved, omitted)
	}
	t.Logf("held back: %d records, %d halves of key changes, %d omitted values", len(held), moved, omitted)
}

// releasedNode prepares a node for a folder of sluice dev.
func releasedNode(t *testing.T, dir, broker string) (*node, *lakeWatch) {
	rest := ports.Address(t)
	n := &node{id: "lake-1", dir: dir, lake: filepath.Join(dir, "lake"), rest: "http://" + rest}
	conf := fmt.Sprintf("node.id: %s\ndata.dir: %s\nlake.url: file://%s\nkafka.bootstrap.servers: %s\nrest.listen: %s\n"+
		"peer.listen: 127.0.0.1:%d\nlog.format: text\n", n.id, filepath.Join(dir, "node"), n.lake, broker, rest, ports.Free(t))
	path := filepath.Join(dir, "sluice.yaml")
	if err := os.WriteFile(path, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}

	n.args = []string{"serve", "--config", path}
	bucket, err := stores.Open(t.Context(), n.lake)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = bucket.Close() })
	return n, &lakeWatch{bucket: bucket, tables: map[string]*delta.Table{}}
}

// merged waits until the tables have all records below want. A failed task ends the test.
func (n *node) merged(t *testing.T, lake *lakeWatch, want ends, tables []releasedTable) {
	t.Helper()
	for _, r := range tables {
		proc.Eventually(t, time.Minute, r.silver()+" is caught up", func() (bool, string) {
			if failed := n.failedTasks(t, r.connector); failed != "" {
				t.Fatalf("connector %s: %s", r.connector, failed)
			}
			bronze, err := lake.snapshot(r.bronze())
			if err != nil {
				return false, err.Error()
			}

			for p, end := range want[r.topic()] {
				if at, _ := bronze.Txn(fmt.Sprintf("sluice/%s/%s/%d", r.connector, r.topic(), p)); at < end {
					return false, fmt.Sprintf("partition %d is at %d of %d", p, at, end)
				}
			}

			silver, err := lake.snapshot(r.silver())
			if err != nil {
				return false, err.Error()
			}
			at, _ := silver.Txn("sluice/" + r.connector + "/" + r.bronze())
			return at >= bronze.Version, fmt.Sprintf("it has merged version %d of %d", at, bronze.Version)
		})
	}
}

// values returns the rows of a table without its undefined columns, and without those that name events. Which copy of a repeated event
// they name depends on the order of arrival.
func (n *node) values(t *testing.T, r releasedTable) []string {
	t.Helper()
	rows := n.cat(t, r.silver())
	for i, row := range rows {
		m := members(t, row)
		for _, name := range append([]string{"_event_id", "_cdc_sequence", "_cdc_end_sequence", "_cdc_carried"}, r.undefined...) {
			delete(m, name)
		}
		text, err := json.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		rows[i] = string(text)
	}

	return rows
}

// stopSound checks that no task has failed and that the paused connector is still paused, and stops the node.
func (n *node) stopSound(t *testing.T) {
	t.Helper()
	n.checkSound(t)
	if err := n.Stop(time.Minute); err != nil {
		t.Fatalf("SIGTERM: %v", err)
	}
}

// eventuallyRows waits until read returns the rows in want, and otherwise ends the test with the differences. Values that
// were lost in key changes arrive after the merge, when the table is idle.
func eventuallyRows(t *testing.T, what string, want []string, read func() []string) {
	t.Helper()
	want = slices.Sorted(slices.Values(want))
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(200 * time.Millisecond) {
		got := slices.Sorted(slices.Values(read()))
		if slices.Equal(got, want) {
			return
		}
		if time.Now().After(deadline) {
			sameRows(t, what, got, want)
			t.FailNow()
		}
	}
}
