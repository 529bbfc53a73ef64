package worker

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/deadletter"
)

// Neither bronze nor a pack has the whole value of an envelope, but a letter of the merge has it byte for byte.
func TestLettersOfAMergeHaveTheirRecords(t *testing.T) {
	w := newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 1)
	w.produce(0, 0, 1)
	w.start()
	w.c.set(func() {
		w.c.conns = []cluster.Connector{connector("c")}
		w.c.mine = own(5, partitionTask(0, 0), tableTask())
	})
	until(t, "a table with the key id", func() bool { return w.tableRows("silver/"+topic) == 1 })

	want := map[string]string{}
	var records []*kgo.Record
	for i := range 20 {
		members := []string{`"before": null`, fmt.Sprintf(`"after":{"other": %d}`, i), `"op":"c"`, fmt.Sprintf(`"ts_ms":%d`, 7+i),
			fmt.Sprintf(`"source":{"connector":"postgresql","name":"shop","schema":"public","table":"orders","lsn":%d}`, 2000+i)}
		first := i % len(members)
		key := fmt.Sprintf(`{"other":%d}`, i)
		want[key] = "{" + strings.Join(append(members[first:], members[:first]...), " ,\n") + "} "
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(want[key])})
	}

	w.b.Put(records...)
	until(t, "dead letters", func() bool { return w.tableRows(deadletter.Path) == 20 })

	table, err := delta.Open(t.Context(), w.lake, deadletter.Path)
	if err != nil {
		t.Fatal(err)
	}

	got := map[string]string{}
	for b, err := range rows.Scan(t.Context(), table.Cached(), rows.Options{Columns: []string{"kafka_key", "kafka_value"}}) {
		if err != nil {
			t.Fatal(err)
		}
		text := func(col, row int) string {
			return columnar.ValueAt(b.Record.Column(col), schema.Of(schema.Binary), row).Str
		}
		for i := range int(b.Record.NumRows()) {
			got[text(0, i)] = text(1, i)
		}
	}

	if !maps.Equal(got, want) {
		t.Errorf("the letters have\n%q, want\n%q", got, want)
	}
}
