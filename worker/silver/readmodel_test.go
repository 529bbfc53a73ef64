package silver_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver"
)

const customers = `
customer:
  events:
    Created: {set: "{'name': data.name, 'email': data.email, ?'city': data.?city}"}
    Moved: {set: "{'city': data.city}"}
    Scored: {set: "{'score': data.score}"}
    Seen: {set: "{}"}
    Left: {delete: true}
`

// stateAt is an event, and its aggregate after it.
type stateAt struct {
	eventmodel.Aggregate
	at time.Time
}

// eventLog writes n events of some customers, and gives their changes, those of a partition in order, and what the model says of each
// customer.
func eventLog(t *testing.T, rng *rand.Rand, n int) (changes []connectors.Change, want map[string][]stateAt) {
	t.Helper()
	m, err := eventmodel.Parse([]byte(customers))
	if err != nil {
		t.Fatal(err)
	}
	d, err := events.New(cdc.Options{Config: map[string]string{events.ModelKey: customers}})
	if err != nil {
		t.Fatal(err)
	}

	want = map[string][]stateAt{}
	next := map[int32]int64{}
	for i := range n {
		customer := rng.IntN(8)
		id := fmt.Sprintf("C%d", customer)
		a := eventmodel.Aggregate{Type: "customer", ID: id}
		if k := len(want[id]); k > 0 {
			a = want[id][k-1].Aggregate
		}

		e := eventmodel.Event{
			ID:            strconv.Itoa(i),
			AggregateType: a.Type,
			AggregateID:   id,
			Version:       a.Version + 1,
			CreatedAt:     time.UnixMicro(1_790_000_000_000_000 + int64(i)*1000).UTC(),
		}

		data := ""
		switch kind := rng.IntN(12); {
		case !a.Exists():
			e.Type, data = "Created", fmt.Sprintf(`{"name":"n%d","email":"e%d"}`, i, i)
			if rng.IntN(2) == 0 {
				data = fmt.Sprintf(`{"name":"n%d","email":null,"city":"c%d"}`, i, i)
			}
		case kind == 0:
			e.Type, data = "Left", `{}`
		case kind < 5:
			e.Type, data = "Moved", fmt.Sprintf(`{"city":"c%d"}`, i)
		case kind < 9:
			e.Type, data = "Scored", fmt.Sprintf(`{"score":%d.5}`, i)
		default:
			e.Type, data = "Seen", `{}`
		}

		e.Data = json.RawMessage(data)
		a, err = m.Evolve(a, &e)
		if err != nil {
			t.Fatal(err)
		}

		want[id] = append(want[id], stateAt{a, e.CreatedAt})
		value, err := e.Encode()
		if err != nil {
			t.Fatal(err)
		}

		p := int32(customer % 3)
		rec := &connectors.Record{
			Topic:       "events.crm",
			Partition:   p,
			Offset:      next[p],
			TimestampMs: e.CreatedAt.UnixMilli(),
			Key:         []byte(eventmodel.Key(a.Type, id)),
			Value:       value,
			Headers:     []connectors.Header{{Key: eventmodel.HeaderAt, Value: fmt.Append(nil, next[p])}},
		}

		next[p]++
		if rng.IntN(10) == 0 { // another node, which does not know what was before
			d, err = events.New(cdc.Options{Config: map[string]string{events.ModelKey: customers}})
			if err != nil {
				t.Fatal(err)
			}
		}

		changes, err = d.Decode(changes, rec)
		if err != nil {
			t.Fatal(err)
		}
	}

	return changes, want
}

// A read model has what the model makes of the events, however they are cut and whichever partition is ahead; its history has that after
// each event.
func TestReadModels(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		rng := rand.New(rand.NewPCG(seed, 3))
		changes, want := eventLog(t, rng, 1+rng.IntN(150))
		conf := sinkConfig()
		conf.SilverSCDType = 1 + int(seed%2)
		b := mem.New("lake")
		mergeAll(t, rng, b, conf, interleave(rng, changes), true)

		got := map[string]map[string]any{}
		for _, line := range canonicalRows(t, b, "silver/t") {
			var row map[string]any
			if err := json.Unmarshal([]byte(line), &row); err != nil {
				t.Fatal(err)
			}
			key := fmt.Sprint(row["aggregate_id"], " ", row["version"])
			if got[key] != nil {
				t.Errorf("seed %d: %s is there twice", seed, key)
			}
			got[key] = row
		}

		rows := 0
		for id, list := range want {
			left := false
			for i, a := range list {
				left = left || (i > 0 && !list[i-1].Exists())
				if !a.Exists() || (conf.SilverSCDType == 1 && i < len(list)-1) {
					continue
				}

				rows++
				row := got[fmt.Sprint(id, " ", a.Version)]
				if row == nil {
					t.Errorf("seed %d: %s has no row of version %d", seed, id, a.Version)
					continue
				}

				for name, value := range a.State() {
					if fmt.Sprint(row[name]) != fmt.Sprint(value) {
						t.Errorf("seed %d: %s of %s at version %d is %v, want %v", seed, name, id, a.Version, row[name], value)
					}
				}

				first, _ := row["first_event_at"].(string)
				if at, err := time.Parse(time.RFC3339Nano, first); (!left && (err != nil || !at.Equal(list[0].at))) || (left && first != "") {
					t.Errorf("seed %d: the first event of %s was at %q, want %v", seed, id, first, list[0].at)
				}
				if conf.SilverSCDType == 1 {
					continue
				}

				from, _ := row["__START_AT"].(string)
				to, _ := row["__END_AT"].(string)
				start, err := time.Parse(time.RFC3339Nano, from)
				if end, open := time.Parse(time.RFC3339Nano, to); err != nil || !start.Equal(a.at) || (open != nil) != (i == len(list)-1) ||
					(open == nil && !end.Equal(list[i+1].at)) {
					t.Errorf("seed %d: version %d of %s was there from %s to %s", seed, a.Version, id, from, to)
				}
			}
		}

		if rows != len(got) {
			t.Errorf("seed %d: %d rows, want %d", seed, len(got), rows)
		}
	}
}

// BenchmarkReadModel merges events that tell one of six columns, those of a decoder that has read the aggregates' other events, and those
// of one that has not.
func BenchmarkReadModel(b *testing.B) {
	const ids, size = 20_000, 20_000
	model := `{customer: {events: {Created: {set: "{'a': data.a, 'b': data.a, 'c': data.a, 'd': data.a, 'e': data.a, 'f': data.a}"},
		Moved: {set: "{'a': data.a}"}}}}`

	for _, knows := range []bool{true, false} {
		b.Run(fmt.Sprint("knows=", knows), func(b *testing.B) {
			decoder := func() connectors.Decoder {
				d, err := events.New(cdc.Options{Config: map[string]string{events.ModelKey: model}})
				if err != nil {
					b.Fatal(err)
				}
				return d
			}

			d := decoder()
			m := openSilver(b, mem.New("lake"), sinkConfig(), "silver/t")
			at := int64(0)
			round := func(version int64, kind string) (changes []connectors.Change) {
				for id := range ids {
					e := eventmodel.Event{
						ID:            fmt.Sprint(at),
						Type:          kind,
						AggregateType: "customer",
						AggregateID:   strconv.Itoa(id),
						Version:       version,
						CreatedAt:     time.UnixMicro(1_790_000_000_000_000 + at).UTC(),
						Data:          fmt.Appendf(nil, `{"a":"value %d"}`, at),
					}

					value, err := e.Encode()
					if err != nil {
						b.Fatal(err)
					}

					rec := &connectors.Record{
						Topic:       "events.crm",
						Offset:      at,
						TimestampMs: 1_790_000_000_000,
						Key:         []byte(eventmodel.Key("customer", e.AggregateID)),
						Value:       value,
						Headers:     []connectors.Header{{Key: eventmodel.HeaderAt, Value: fmt.Append(nil, at)}},
					}

					at++
					changes, err = d.Decode(changes, rec)
					if err != nil {
						b.Fatal(err)
					}
				}

				return changes
			}

			merge := func(version int64, changes []connectors.Change) {
				if _, err := m.Merge(b.Context(), []silver.Batch{{ProgressKey: "bronze/t", Version: version, Changes: changes}}); err != nil {
					b.Fatal(err)
				}
			}
			merge(0, round(1, "Created"))
			b.ResetTimer()

			for i := range b.N {
				b.StopTimer()
				if !knows {
					d = decoder()
				}
				changes := round(int64(i)+2, "Moved")
				b.StartTimer()
				merge(int64(i)+1, changes)
			}

			b.ReportMetric(float64(b.N*size)/b.Elapsed().Seconds(), "events/s")
		})
	}
}
