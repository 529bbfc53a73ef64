package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/tabletask"
)

const left = `"__debezium_unavailable_value"`

// pg is an event of PostgreSQL at a place in its log. header is "" or the name and value of one.
func pg(to string, p int32, op string, lsn, id int, after string, header ...string) *kgo.Record {
	before := "null"
	if op == "d" {
		before, after = fmt.Sprintf(`{"id":%d}`, id), "null"
	}
	change := shopEvent(op, before, after, lsn)
	change.Commit = lsn - 1
	change.TsMs += int64(lsn) * 1000

	r := broker.Rec(to, p, cdctest.ID(id), change.String())
	for i := 0; i+1 < len(header); i += 2 {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: header[i], Value: []byte(header[i+1])})
	}
	return r
}

// why asks about a row, by the configuration of a connector.
func (w *world) why(c cluster.Connector, table string, q silver.Question) (*silver.Story, error) {
	w.t.Helper()
	props := maps.Clone(c.Config)
	props["name"] = c.Name
	conf, err := config.Parse(props, config.Defaults{})
	if err != nil {
		w.t.Fatal(err)
	}
	return tabletask.Why(context.Background(), sinktask.WhyOptions{Lake: w.lake, Table: table, Config: conf, Formats: formats.Default()}, q)
}

// effectsOf summarizes the effects of events.
func effectsOf(s *silver.Story) string {
	var out []string
	for _, e := range s.Events {
		text := strings.TrimPrefix(e.Event, "shop.public.") + " " + e.Did
		if e.By != "" {
			text += " " + strings.TrimPrefix(e.By, "shop.public.")
		}

		for column, by := range e.Carried {
			text += " (" + column + " of " + strings.TrimPrefix(by, "shop.public.") + ")"
		}
		if e.Late {
			text += " late"
		}
		out = append(out, text)
	}

	return strings.Join(out, "\n")
}

func id(n int) silver.Question { return silver.Question{Key: map[string]string{"id": fmt.Sprint(n)}} }

// TestWhy changes rows and keys, repeats and delays changes, and checks the history of the rows, with small files in
// bronze and with one large file.
func TestWhy(t *testing.T) {
	w := newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 2)
	w.b.Put(
		pg(topic, 0, "c", 10, 1, `{"id":1,"n":1,"note":"large"}`),
		pg(topic, 0, "u", 20, 1, `{"id":1,"n":2,"note":`+left+`}`),
		pg(topic, 0, "u", 40, 1, `{"id":1,"n":4,"note":`+left+`}`),
		pg(topic, 0, "u", 20, 1, `{"id":1,"n":2,"note":`+left+`}`),
		pg(topic, 0, "u", 30, 1, `{"id":1,"n":3,"note":`+left+`}`),
		pg(topic, 0, "d", 50, 1, "", "__debezium.newkey", `{"id":5}`),
		pg(topic, 1, "c", 50, 5, `{"id":5,"n":4,"note":`+left+`}`, "__debezium.oldkey", `{"id":1}`),
		pg(topic, 1, "c", 60, 7, `{"id":7,"n":7,"note":"seven"}`),
		pg(topic, 1, "d", 70, 7, ""),
		pg(topic, 1, "c", 80, 8, `{"id":8,"n":8,"note":"eight"}`),
	)

	w.start()
	c := connector("c")
	w.c.set(func() { w.c.conns, w.c.mine = []cluster.Connector{c}, own(5, partitionTask(0, 0, 1), tableTask()) })
	until(t, "silver has all", func() bool {
		st := w.rt.Stats()
		return len(st.Tables) == 1 && st.Tables[0].Events == 10 && st.Tables[0].Lag == 0
	})

	ask := func(what string) {
		for key, want := range map[int]string{
			1: "orders-0-0 superseded orders-0-1\norders-0-1 superseded orders-0-4 (note of orders-0-0)\norders-0-3 repeat orders-0-1\n" +
				"orders-0-4 superseded orders-0-2 (note of orders-0-0) late\n" +
				"orders-0-2 superseded orders-0-5 (note of orders-0-0)\norders-0-5 deleted orders-0-2",
			5: "orders-1-0 applied (note of orders-0-0)",
			7: "orders-1-1 superseded orders-1-2\norders-1-2 deleted orders-1-1",
		} {
			s, err := w.why(c, "silver/"+topic, id(key))
			if err != nil {
				t.Fatal(err)
			}
			if got := effectsOf(s); got != want || s.Agrees == nil || !*s.Agrees {
				t.Errorf("%s, key %d: agrees %v, in the table %s, by the events %s:\n%s\nwant\n%s", what, key, s.Agrees, s.InTable, s.Row, got, want)
			}
		}
	}

	ask("small files")
	until(t, "progress of all is durable", func() bool {
		s, err := w.why(c, "silver/"+topic, id(8))
		return err == nil && effectsOf(s) == "orders-1-3 applied"
	})

	w.end()
	bronzeTable, err := delta.Open(t.Context(), w.lake, "bronze/"+topic)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := optimize.Run(t.Context(), bronzeTable, optimize.Options{}); err != nil {
		t.Fatal(err)
	}
	ask("one file")

	for at, want := range map[string]string{
		topic + "-0-1":         `{"id":1,"n":2,"note":"large"}`,
		topic + "-0-2":         `{"id":1,"n":4,"note":"large"}`,
		"2026-09-21T14:13:50Z": `{"id":1,"n":3,"note":"large"}`,
		"2026-09-21":           "null",
		"2030-01-01":           "null",
	} {
		q := id(1)
		q.At = at
		if s, err := w.why(c, "silver/"+topic, q); err != nil || string(s.Row) != want {
			t.Errorf("at %s: %v, %+v, want %s", at, err, s, want)
		}
	}

	for want, q := range map[string]silver.Question{
		`"order" is not a key column; the key of silver/shop.public.orders is (id)`: {Key: map[string]string{"order": "1"}},
		`the value of "id" is missing`:                                {},
		`"x" is not a valid value for the key column "id", which is `: {Key: map[string]string{"id": "x"}},
		"nothing with this key ever arrived":                          id(99),
		"is not a time":                                               {Key: map[string]string{"id": "1"}, At: "yesterday"},
	} {
		if _, err := w.why(c, "silver/"+topic, q); !errors.Is(err, silver.ErrQuestion) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// TestRecall checks that a large value that is in no current row, because its row changed the key and another row took
// over the old one, is read from bronze when there is no other work.
func TestRecall(t *testing.T) {
	w := newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 1)
	w.b.Put(pg(topic, 0, "c", 10, 1, `{"id":1,"note":"first"}`), pg(topic, 0, "u", 35, 1, `{"id":1,"note":"second"}`))
	w.start()
	w.c.set(func() {
		w.c.conns, w.c.mine = []cluster.Connector{connector("c")}, own(5, partitionTask(0, 0), tableTask())
	})
	until(t, "two events in silver", func() bool { st := w.rt.Stats(); return len(st.Tables) == 1 && st.Tables[0].Events == 2 })
	w.b.Put(pg(topic, 0, "c", 20, 2, `{"id":2,"note":`+left+`}`, "__debezium.oldkey", `{"id":1}`))
	until(t, "the value from bronze", func() bool {
		return texts(t, w.lake, "silver/"+topic, "id", "note")["id=2 note=first0 "] == 1
	})
}

// TestWhyByColumns asks for a row of a table with two topics, whose key differs from that of the records, after bronze
// has lost a part.
func TestWhyByColumns(t *testing.T) {
	w := newWorld(t, mem.New("lake"))
	const second = "shop.public.sales"
	w.b.Topic(topic, 1)
	w.b.Topic(second, 1)
	w.b.Put(pg(topic, 0, "c", 10, 1, `{"id":1,"code":"a","n":1}`), pg(topic, 0, "c", 20, 2, `{"id":2,"code":"b","n":2}`))
	c := connector("c", "topics", topic+","+second, "silver.path", "silver/all", "silver.keys", "code", "transforms", "r",
		"transforms.r.type", "org.apache.kafka.connect.transforms.ReplaceField$Value", "transforms.r.renames", "n:number")
	table := cluster.Task{
		ID:     cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: "silver/all"},
		Topics: []string{topic, second},
	}

	other := cluster.Task{ID: cluster.TaskID{Connector: "c", Kind: cluster.PartitionTask, Topic: second}, Partitions: []int32{0}}
	w.start()
	w.c.set(func() { w.c.conns, w.c.mine = []cluster.Connector{c}, own(5, partitionTask(0, 0), other, table) })
	merged := func(n int64) {
		until(t, fmt.Sprint(n, " events in silver"), func() bool { st := w.rt.Stats(); return len(st.Tables) == 1 && st.Tables[0].Events == n })
	}
	merged(2)
	w.b.Put(pg(second, 0, "u", 30, 9, `{"id":9,"code":"a","n":3}`))
	merged(3)
	w.end()
	q := silver.Question{Key: map[string]string{"code": "a"}}

	s, err := w.why(c, "silver/all", q)
	if err != nil {
		t.Fatal(err)
	}

	got := effectsOf(s)
	if got != "orders-0-0 superseded sales-0-0\nsales-0-0 applied" || string(s.Row) != `{"id":9,"code":"a","number":3}` || !*s.Agrees {
		t.Errorf("%s\n%s, in the table %s", got, s.Row, s.InTable)
	}

	// The newer part of bronze is deleted.
	w.deleteFolder("bronze/" + second)
	s, err = w.why(c, "silver/all", q)
	if err != nil {
		t.Fatal(err)
	}

	const note = "shop.public.sales-0-0, which bronze no longer has"
	got = effectsOf(s)
	if got != "orders-0-0 applied" || *s.Agrees || !strings.Contains(s.Note, note) {
		t.Errorf("%s, agrees %t: %s", got, *s.Agrees, s.Note)
	}
}
