package silver_test

import (
	"context"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/worker/silver"
)

// A row leaves its key and another takes it. Only then is the first row's arrival at its new key read, without its large value.
// No row has that value any more, so it is recovered from bronze.
func TestValuesThatOnlyBronzeHas(t *testing.T) {
	t.Parallel()
	const hole = `"__debezium_unavailable_value"`
	w := newWire(t)
	told := &simRun{b: mem.New("lake"), conf: sinkConfig()}
	past := time.Duration(0)
	m, err := silver.Open(context.Background(), silver.Options{Bucket: told.b, Path: "silver/t", Connector: "c", Config: told.conf,
		Past: simPast{told}, Now: func() time.Time { return time.Now().Add(past) }})
	if err != nil {
		t.Fatal(err)
	}
	x := &bench{t: t, b: told.b.(*mem.Bucket), m: m}
	merge := func(c ...connectors.Change) {
		x.merge(c...)
		told.told = append(told.told, c...)
	}
	merge(w.pg("c", 10, 10, 1, `{"id":1,"big":"first"}`)...)
	merge(w.pg("u", 35, 35, 1, `{"id":1,"big":"second"}`)...)
	merge(w.pg("c", 20, 20, 2, `{"id":2,"big":`+hole+`}`, "__debezium.oldkey", `{"id":1}`)...)
	x.want(`{"big":"second","id":1}`, `{"big":null,"id":2}`)
	for range 2 { // the second time there is nothing left to do
		past += time.Hour
		if err := m.Recall(context.Background()); err != nil {
			t.Fatal(err)
		}
		x.want(`{"big":"first","id":2}`, `{"big":"second","id":1}`)
	}
	merge(w.pg("d", 20, 20, 1, "", "__debezium.newkey", `{"id":2}`)...)
	merge(w.pg("c", 30, 30, 1, `{"id":1,"big":"new"}`)...)
	merge(w.pg("u", 40, 40, 2, `{"id":2,"big":`+hole+`}`)...)
	x.want(`{"big":"first","id":2}`, `{"big":"second","id":1}`)
}
