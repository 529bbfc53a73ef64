package lineage

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

const lake = "s3://bucket/lake"

func table(path string) Place { return Place{lake, path} }

func hasPrefix(prefix string) func(string) bool {
	return func(name string) bool { return strings.HasPrefix(name, prefix) }
}

// running returns a healthy connector that has one task for each flow.
func running(name string, flows ...Flow) Connector {
	c := Connector{Status: cluster.ConnectorStatus{Name: name, State: cluster.Running}, Flows: flows}
	for i := range flows {
		id := cluster.TaskID{Connector: name, Kind: cluster.TableTask, Table: flows[i].Output.Path}
		flows[i].Tasks = []cluster.TaskID{id}
		c.Status.Tasks = append(c.Status.Tasks, cluster.TaskStatus{ID: id, State: cluster.Running})
	}
	return c
}

func paused(c Connector) Connector {
	c.Status.State = cluster.Paused
	return c
}

func flow(output Place, inputs ...Place) Flow { return Flow{Output: output, Inputs: inputs} }

// pipeline returns a source, a sink with two tables, a sink with a path with variables, and gold tables over them. Readers come before
// their writers, since the order must not matter.
func pipeline() []Connector {
	a, b, c := Topic("shop.a"), Topic("shop.b"), Topic("shop.c")
	return []Connector{
		running("top", flow(table("gold/top"), table("gold/a"), table("other/program"))),
		running("gold", flow(table("gold/a"), table("silver/a"))),
		running("rooms", flow(table("gold/rooms"), table("many/rooms"))),
		running("sink", flow(table("bronze/a"), a), flow(table("silver/a"), a, table("bronze/a")), flow(table("silver/b"), b)),
		running("many", Flow{Output: table("many/${table}"), Matches: hasPrefix("many/"), Inputs: []Place{c}}),
		running("shop", Flow{Output: Topic("shop.${table}"), Matches: hasPrefix("shop.")}),
	}
}

func TestOneRule(t *testing.T) {
	type status = cluster.ConnectorStatus
	state := func(s cluster.State) func(*status) { return func(st *status) { st.State = s } }
	trace := func(task int, text string) func(*status) { return func(st *status) { st.Tasks[task].Trace = text } }
	raise := func(kind, about string, dismissed bool) func(*status) {
		return func(st *status) {
			st.Notices = []notice.Notice{{Kind: kind, Table: about, Text: "text", Dismissed: dismissed}}
		}
	}

	all := strings.Fields("bronze/a silver/a silver/b gold/a gold/top many/${table} many/rooms many/beds gold/rooms other/program")
	const behindA, behindMany = "silver/a gold/a gold/top", "many/${table} many/rooms many/beds gold/rooms"
	for _, c := range []struct {
		name, connector string
		change          func(*status)
		want            string // the tables that are not healthy, each with its health unless that is attention
	}{
		{"paused source", "shop", state(cluster.Paused), "bronze/a silver/b " + behindA + " " + behindMany},
		{"failed source", "shop", state(cluster.Failed), "bronze/a silver/b " + behindA + " " + behindMany},
		{"notice about a topic", "shop", raise("source-table-stale", "shop.a", false), "bronze/a " + behindA},
		{"dismissed notice", "shop", raise("source-table-stale", "shop.a", true), ""},
		{"notice that says nothing about rows", "sink", raise("standby-missing", "", false), ""},
		{"notice of an unknown kind", "sink", raise("from-the-future", "silver/b", false), "silver/b"},
		{"notice about the connector", "many", raise("column-unknown", "", false), behindMany},
		{"notice about bronze", "sink", raise("bronze-expired", "bronze/a", false), "bronze/a " + behindA},
		{"notice about an input", "gold", raise("column-lost", "silver/a", false), "gold/a gold/top"},
		{"notice about one of many", "many", raise("value-rescued", "many/beds", false), "many/${table} many/beds"},
		{"stopped sink with variables", "many", state(cluster.Stopped), behindMany},
		{"failed gold", "gold", state(cluster.Failed), "gold/a=failed gold/top"},
		{"stalled task", "sink", trace(1, cluster.TraceStalled+"secret row"), "silver/a=stalled gold/a gold/top"},
		{"task that retries", "sink", trace(1, "waiting to retry: secret row"), ""},
		{"no leader and no observer", "gold", func(st *status) { st.CutOff = true }, "gold/a=stalled gold/top"},
		{"no leader", "gold", func(st *status) { st.Leaderless = true }, "gold/a gold/top"},
	} {
		t.Run(c.name, func(t *testing.T) {
			connectors := pipeline()
			c.change(&connectors[slices.IndexFunc(connectors, func(x Connector) bool { return x.Status.Name == c.connector })].Status)
			g := New(connectors)
			want := map[string]cluster.Health{}
			for word := range strings.FieldsSeq(c.want) {
				path, health, _ := strings.Cut(word, "=")
				want[path] = cluster.ParseHealth(health)
			}

			for _, path := range all {
				got := g.Condition(table(path))
				if got.Health != want[path] || strings.Contains(got.Reason(), "secret") {
					t.Errorf("%s has %+v, want %s", path, got, want[path])
				}
				if got.healthy() {
					continue
				}
				if got.Connector != c.connector || !strings.HasPrefix(got.Reason(), "connector "+c.connector+",") {
					t.Errorf("%s does not name %s: %+v", path, c.connector, got)
				}

				broken := strings.HasPrefix(c.name, "failed") || strings.HasPrefix(c.name, "stalled")
				if broken && !strings.Contains(got.Reason(), "`sluice connector status "+c.connector+"`") {
					t.Errorf("%s names no command: %s", path, got.Reason())
				}
			}

			for _, x := range connectors {
				health, reason := g.Health(x.Status)
				for _, f := range x.Flows {
					if output := g.Condition(f.Output); health < output.Health || (health != cluster.HealthOK && reason == "") {
						t.Errorf("%s is %s (%q), but its output has %+v", x.Status.Name, health, reason, output)
					}
				}
			}
		})
	}
}

func TestLakesAreComparedAsPlaces(t *testing.T) {
	elsewhere := Place{lake + "?endpoint=http://other", "silver/a"}
	g := New([]Connector{
		paused(running("here", flow(table("silver/a")), Flow{Output: table("many/${table}"), Matches: hasPrefix("many/")})),
		running("there", flow(elsewhere)),
	})

	for place, want := range map[Place]string{
		table("silver/a"):                  "here",
		{lake + "/?region=eu", "silver/a"}: "here",
		{lake + "/silver", "a"}:            "here",
		{lake + "/many", "rooms"}:          "here",
		elsewhere:                          "there",
		{lake + "2", "many/rooms"}:         "",
		Topic("silver/a"):                  "",
		Topic("many/rooms"):                "",
	} {
		got := ""
		if w := g.Writer(place); w != nil {
			got = w.Connector
		}
		if got != want || g.Condition(place).healthy() == (want == "here") {
			t.Errorf("%+v is written by %q and has %+v; want the writer %q", place, got, g.Condition(place), want)
		}
	}
}

func TestNamedTableBelongsToItsWriterAndNotToAPattern(t *testing.T) {
	g := New([]Connector{
		paused(running("many", Flow{Output: table("silver/${table}"), Matches: hasPrefix("silver/")})),
		running("one", flow(table("silver/a"))),
	})
	if w := g.Writer(table("silver/a")); w.Connector != "one" || !g.Condition(table("silver/a")).healthy() {
		t.Errorf("the writer is %s, and the table has %+v", w.Connector, g.Condition(table("silver/a")))
	}
}

func TestCycle(t *testing.T) {
	g := New(pipeline())
	for _, c := range []struct {
		connector string
		flow      Flow
		want      string
	}{
		{"gold", flow(table("gold/a"), table("gold/top")), "[gold/a gold/top gold/a]"},
		{"new", flow(table("gold/new"), table("gold/new")), "[gold/new gold/new]"},
		{"new", flow(table("other/program"), table("silver/b"), table("gold/top")), "[other/program gold/top other/program]"},
		{"new", flow(Place{"s3://another", "gold/a"}, table("gold/top")), "[]"},
		{"top", flow(table("other/program"), table("gold/top")), "[]"}, // the connector stops writing gold/top
	} {
		if got := fmt.Sprint(g.Cycle(c.connector, c.flow)); got != c.want {
			t.Errorf("%+v: the cycle is %s, want %s", c.flow, got, c.want)
		}
	}
}

// TestExistingCycle checks that a cycle passes a problem on to all its tables, and does not keep it when the cause has ended.
func TestExistingCycle(t *testing.T) {
	sink := running("sink", flow(table("s")))
	ring := []Connector{running("a", flow(table("a"), table("b"), table("s"))), running("b", flow(table("b"), table("a")))}
	if c := New(append(ring, paused(sink))).Condition(table("b")); c.Connector != "sink" {
		t.Errorf("behind a paused sink: %+v", c)
	}

	ring[0].Status.Trace = "the cause that the leader has copied"
	g := New(append(ring, sink))
	if c := g.Inherited("b"); !c.healthy() || g.Cycle("new", flow(table("c"), table("a"))) != nil {
		t.Errorf("behind a running sink: %+v", c)
	}
}

// BenchmarkThousandTables builds the graph of 1 000 silver tables with their bronze tables behind a paused source, and asks for all
// conditions.
func BenchmarkThousandTables(b *testing.B) {
	var flows []Flow
	for i := range 1000 {
		topic, bronze := Topic(fmt.Sprint("shop.t", i)), table(fmt.Sprint("bronze/t", i))
		flows = append(flows, flow(bronze, topic), flow(table(fmt.Sprint("silver/t", i)), topic, bronze))
	}

	source := running("shop", Flow{Output: Topic("shop.${table}"), Matches: hasPrefix("shop.")})
	all := []Connector{running("sink", flows...), paused(source)}
	for b.Loop() {
		g := New(all)
		for _, f := range flows {
			if g.Condition(f.Output).Connector != "shop" {
				b.Fatal(f.Output)
			}
		}
	}
}

func TestOwnProblemDoesNotHideThatOfAnInput(t *testing.T) {
	gold := running("gold", flow(table("gold/a"), table("silver/a")))
	gold.Status.Notices = []notice.Notice{{Kind: "input-abandoned", Text: "An input is abandoned."}}
	g := New([]Connector{gold, paused(running("sink", flow(table("silver/a"), Topic("a"))))})
	reason := g.Condition(table("gold/a")).Reason()
	for _, want := range []string{"input-abandoned", "connector sink, which writes silver/a, is paused"} {
		if !strings.Contains(reason, want) {
			t.Errorf("%q does not contain %q", reason, want)
		}
	}
}

func TestASinkCanAbandonItsOwnTables(t *testing.T) {
	connectors := pipeline()[:5] // Debezium writes the topics.
	connectors[3].Status.Notices = []notice.Notice{{Kind: KindSourceTableGone, Table: "shop.a", Dismissed: true}}
	connectors[4].Status.Notices = []notice.Notice{{Kind: KindSourceTableGone, Table: "many/beds"}}

	g := New(connectors)
	for path, want := range map[string]bool{"bronze/a": true, "silver/a": true, "many/beds": true, "silver/b": false, "many/rooms": false} {
		if _, ended := g.Ended(table(path)); ended != want {
			t.Errorf("%s has ended: %v, want %v", path, ended, want)
		}
	}
}
