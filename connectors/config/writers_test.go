package config

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
)

var registered = sync.OnceValue(func() Defaults { return Defaults{Registry: NewRegistry("")} })

func writing(name string, version uint64, kv ...string) cluster.Connector {
	m := map[string]string{"connector.class": "LakehouseSink", "lake.url": "file:///lake"}
	for i := 0; i < len(kv); i += 2 {
		m[kv[i]] = kv[i+1]
	}
	return cluster.Connector{Name: name, Version: version, Config: m}
}

func sinkOf(tb testing.TB, c cluster.Connector) *Sink {
	tb.Helper()
	c.Config["name"] = c.Name
	s, err := Parse(c.Config, registered())
	if err != nil {
		tb.Fatal(err)
	}
	return s
}

// Writers finds the same conflicts as Conflict between each pair of connectors, after any changes.
func TestWritersAgreeWithConflict(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	topics := [][]string{{"topics", "a"}, {"topics", "b,c"}, {"topics", "c"}, {"topics.regex", "a|d"}, {"topics.regex", "b.*"}}
	extra := [][]string{nil, {"lake.url", "file:///lake/"}, {"lake.url", "file:///other"}, {"bronze.path", "b/${connector}/${topic}"},
		{"silver.enabled", "false"},
		{"silver.path", "bronze/c"}}
	w := NewWriters(registered())
	all := map[string]cluster.Connector{}

	found := 0
	for version := range uint64(600) {
		c := writing(fmt.Sprint("c", r.IntN(6)), version, append(topics[r.IntN(len(topics))], extra[r.IntN(len(extra))]...)...)
		var others []cluster.Connector
		want := false
		s := sinkOf(t, c)
		for _, o := range all {
			others = append(others, o)
			_, both := Conflict(s, sinkOf(t, o))
			want = want || both
		}

		name, table, got := w.Taken(s, others)
		if got != want {
			t.Fatalf("%v beside %v: %v %s %s, want %v", c.Config, all, got, name, table, want)
		}

		if got {
			found++
			if _, both := Conflict(s, sinkOf(t, all[name])); !both || name == c.Name {
				t.Fatalf("%v does not write %s as %s does", c.Config, table, name)
			}
		}

		all[c.Name] = c
		if r.IntN(4) == 0 {
			delete(all, fmt.Sprint("c", r.IntN(6)))
		}
	}

	if found < 50 || found > 550 {
		t.Errorf("%d of 600 were accepted: the cases are too similar", found)
	}
}

// The cost of one more connector must not depend on the number of connectors.
func BenchmarkTaken(b *testing.B) {
	for _, n := range []int{10, 100, 1000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			var all []cluster.Connector
			for i := range n {
				all = append(all, writing(fmt.Sprint("c", i), uint64(i), "topics", fmt.Sprint("t", i)))
			}
			w, s := NewWriters(registered()), sinkOf(b, writing("new", 0, "topics", "new"))
			w.Taken(s, all)

			for b.Loop() {
				if _, _, found := w.Taken(s, all); found {
					b.Fatal("found")
				}
			}
		})
	}
}

// Conflict returns a table that both connectors would write; only one connector may write a table. It does not ask the
// broker, so two regular expressions conflict only if they are equal.
func Conflict(a, b *Sink) (table string, found bool) {
	others := []lineage.Claimant{{Name: b.Name, Claims: b.Claims(nil)}}
	for _, o := range lineage.Overlaps(lineage.Claimant{Name: a.Name, Claims: a.Claims(nil)}, others) {
		if o.Connector != a.Name {
			return o.Table, true
		}
	}
	return "", false
}
