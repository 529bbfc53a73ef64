package silver_test

import (
	"context"
	"errors"
	"fmt"
	"sort"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/generic"
	"sluice.io/sluice/connectors/cdc/generic/mapping"
	"sluice.io/sluice/connectors/cdc/goldengate"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

// GoldenGate updates omit unchanged columns even when they change the key, so the values come from the row at the old key. Some
// runs merge each change as its own batch, in order; the format is either configured or detected. If a new key is read ahead of
// the old key's partition and the old key has been reused meanwhile, the value comes from bronze. Decoding the events with a
// mapping (cdc.format=generic) has the same result.
func TestCompressedKeyChanges(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		format := rapid.SampledFrom([]string{"goldengate", "auto", "generic"}).Draw(t, "format")
		make := goldengate.Format().New
		if format == "generic" {
			make = generic.Format().New
		}

		d, err := make(cdc.Options{Config: map[string]string{mapping.Key: `{"op":{"path":"op_type","map":{"I":"insert","U":"update",` +
			`"D":"delete"}},"table":{"path":"table"},
			"key":{"columns":["id"]},"before":"before","after":"after","order":[{"path":"pos","type":"uint"}]}`}})
		if err != nil {
			t.Fatal(err)
		}

		rows := map[int]map[string]int{}
		var lines []string
		n := 0
		one := rapid.Bool().Draw(t, "one")
		step := !one && rapid.Bool().Draw(t, "out of step") // partitions are read one ahead of the other
		var parts [3][]connectors.Change
		var offs [3]int64
		var batches []silver.Batch
		var cur []connectors.Change
		ev := func(op string, key int, before, after string) {
			n++
			v := fmt.Sprintf(`{"table":"S.T","op_type":"%s","pos":"%020d","primary_keys":["id"]`, op, n)
			if before != "" {
				v += `,"before":` + before
			}
			if after != "" {
				v += `,"after":` + after
			}

			p := 0
			if !one {
				p = key % 3
			}

			offs[p]++
			cs, err := d.Decode(nil, &connectors.Record{
				Topic:       "t",
				Partition:   int32(p),
				Offset:      offs[p],
				TimestampMs: int64(n),
				Value:       []byte(v + "}"),
			})
			if err != nil {
				t.Fatal(err)
			}

			lines = append(lines, fmt.Sprint(p, " ", v))
			if step {
				parts[p] = append(parts[p], cs...)
				return
			}

			cur = append(cur, cs...)
			if rapid.IntRange(0, 3).Draw(t, "cut") == 0 {
				lines = append(lines, "---")
				batches = append(batches, silver.Batch{ProgressKey: "f", Version: int64(len(batches)), Changes: cur})
				cur = nil
			}
		}

		if step {
			ev("I", 9, "", `{"id":9,"v":1,"u":1}`)
			ev("D", 9, `{"id":9}`, "")
			cur = append(cur, parts[0]...)
			parts[0] = nil
			batches = append(batches, silver.Batch{ProgressKey: "f", Version: int64(len(batches)), Changes: cur})
			cur = nil
		}

		steps := rapid.IntRange(1, 25).Draw(t, "steps")
		for range steps {
			k := rapid.IntRange(1, 4).Draw(t, "k")
			to := rapid.IntRange(1, 4).Draw(t, "to")
			switch {
			case rows[k] == nil:
				rows[k] = map[string]int{"v": n, "u": n}
				ev("I", k, "", fmt.Sprintf(`{"id":%d,"v":%d,"u":%d}`, k, n, n))
			case k == to && rapid.Bool().Draw(t, "del"):
				delete(rows, k)
				ev("D", k, fmt.Sprintf(`{"id":%d}`, k), "")
			case k == to || rows[to] != nil:
				rows[k]["v"] = n
				ev("U", k, fmt.Sprintf(`{"id":%d}`, k), fmt.Sprintf(`{"id":%d,"v":%d}`, k, n))
			default:
				rows[to] = rows[k]
				delete(rows, k)
				ev("U", to, fmt.Sprintf(`{"id":%d}`, k), fmt.Sprintf(`{"id":%d}`, to))
			}
		}

		for len(parts[0])+len(parts[1])+len(parts[2]) > 0 {
			p := rapid.IntRange(0, 2).Draw(t, "part")
			k := min(len(parts[p]), rapid.IntRange(1, 3).Draw(t, "ahead"))
			for k > 0 && k < len(parts[p]) && parts[p][k].Record == parts[p][k-1].Record {
				k++ // a record is one event
			}

			lines = append(lines, fmt.Sprint("    then ", k, " of partition ", p))
			cur = append(cur, parts[p][:k]...)
			parts[p] = parts[p][k:]
			if rapid.IntRange(0, 2).Draw(t, "cut") == 0 {
				batches = append(batches, silver.Batch{ProgressKey: "f", Version: int64(len(batches)), Changes: cur})
				cur = nil
			}
		}

		batches = append(batches, silver.Batch{ProgressKey: "f", Version: int64(len(batches)), Changes: cur})
		conf := sinkConfig()
		conf.Format = format
		if rapid.Bool().Draw(t, "history") {
			conf.SilverSCDType = 2
		}

		b := mem.New("lake")
		r := &simRun{t: t, conf: conf, b: b, recalls: true}
		m := r.open()
		for _, x := range batches {
			r.note(x.Changes)
			if _, err := m.Merge(context.Background(), []silver.Batch{x}); err != nil {
				t.Fatal(err)
			}
		}

		if err := errors.Join(m.Recall(context.Background()), m.Close(context.Background())); err != nil {
			t.Fatal(err)
		}
		var want, got []string
		for k, r := range rows {
			want = append(want, fmt.Sprintf(`{"id":%d,"u":%d,"v":%d}`, k, r["u"], r["v"]))
		}

		if len(rows) == 0 {
			return
		}
		for _, l := range canonicalRows(fataler{t}, b, "silver/t") {
			if conf.SilverSCDType == 1 || strings.Contains(l, `"__END_AT":null`) {
				got = append(got, dataOnly(t, l))
			}
		}

		sort.Strings(want)
		sort.Strings(got)
		if strings.Join(want, "\n") != strings.Join(got, "\n") {
			t.Fatalf("got\n%s\nwant\n%s\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"), strings.Join(lines, "\n"))
		}
	})
}

func TestOnlyGoldenGateOmitsUnchangedColumnsByDefault(t *testing.T) {
	t.Parallel()

	for settings, want := range map[[2]string]bool{
		{"goldengate", ""}:        true,
		{"goldengate", "null"}:    false,
		{"debezium", ""}:          false,
		{"debezium", "unchanged"}: true,
	} {
		x := newBench(t, func(c *config.Sink) { c.Format, c.CDCAbsent = settings[0], settings[1] })
		expect.Equal(t, x.m.Columns.CarriesAbsent(), want, settings)
	}
}
