package silver_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/demo/shop"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/streams"
	"sluice.io/sluice/worker/silver/checks/upstream"
)

// audited is a watched table with an audit. It is its own upstream.Topics.
type audited struct {
	*watched
	connector   string
	lsn         int
	bronze      []*connectors.Record
	explanation upstream.Explanation
	failure     error
}

func newAudited(t *testing.T, settings ...string) *audited {
	x := &audited{watched: newWatched(t, settings...), connector: "postgresql"}
	x.m.Audit(x)
	return x
}

func (*audited) SilverTables(context.Context, func(string) bool) (map[string][]string, error) {
	return nil, nil
}

func (*audited) KeyCopies(context.Context, string, string) ([]string, error) { return nil, nil }

func (x *audited) Decode(r *connectors.Record) *connectors.Change {
	d, err := debezium.New(cdc.Options{Before: cdc.BeforeAlways})
	x.must(err)
	chain, err := x.conf.Chain()
	x.must(err)
	changes, err := smt.Wrap(d, chain).Decode(nil, r)
	if err != nil {
		return nil
	}
	return &changes[0]
}

func (x *audited) Explain(context.Context, upstream.Missing) (upstream.Explanation, error) {
	return x.explanation, x.failure
}

// restart opens the table again with no notices.
func (x *audited) restart() {
	x.reporter = notice.List{}
	x.open("silver/t")
	x.m.Audit(x)
}

func (x *audited) event(op, marker string, id int, before, after string) []connectors.Change {
	image := func(v string) string {
		if v == "" {
			return ""
		}
		return fmt.Sprintf(`{"id":%d,"v":%s}`, id, v)
	}

	source := fmt.Sprintf(`"snapshot":%q,"sequence":"[\"%d\",\"%[2]d\"]","lsn":%[2]d,"scn":"%[2]d"`, marker, x.lsn)
	changes := x.w.event(x.connector, op, source, fmt.Sprintf(`{"id":%d}`, id), image(before), image(after))
	x.bronze = append(x.bronze, changes[0].Record)
	return changes
}

// change returns the next change of a row. before and after are the JSON of its column v.
func (x *audited) change(op string, id int, before, after string) []connectors.Change {
	x.lsn += 100
	return x.event(op, "false", id, before, after)
}

// read returns the rows from 1 on with some snapshot markers. v is "r1", "r2" and so on.
func (x *audited) read(markers ...string) (out []connectors.Change) {
	x.lsn += 100
	for i, marker := range markers {
		out = append(out, x.event("r", marker, i+1, "", fmt.Sprintf(`"r%d"`, i+1))...)
	}
	return out
}

func (x *audited) readAll() []connectors.Change { return x.read("first", "true", "last") }

// rebuildWith decodes all records again with some settings, and rebuilds the table from them.
func (x *audited) rebuildWith(settings ...string) {
	x.set(settings...)
	var changes []connectors.Change
	for _, r := range x.bronze {
		var err error
		changes, err = x.w.dec.Decode(changes, r)
		x.must(err)
	}
	x.rebuild(changes)
	x.m.Audit(x)
}

// inEveryMode runs a test for each kind of table, with all changes in one merge and with one merge for each.
func inEveryMode(t *testing.T, name string, settings []string, test func(x *audited, merge func([]connectors.Change))) {
	for _, mode := range []string{"silver.scd.type=1", "silver.scd.type=2", "silver.delete.mode=soft"} {
		for _, size := range []int{1, 100} {
			t.Run(fmt.Sprintf("%s/%s/%d", name, mode, size), func(t *testing.T) {
				x := newAudited(t, append([]string{mode}, settings...)...)
				test(x, func(changes []connectors.Change) {
					for batch := range slices.Chunk(changes, size) {
						x.now = x.now.Add(time.Second)
						x.merge(batch...)
					}
				})
			})
		}
	}
}

// Each loss is reported, also after a restart and a replay, until a complete snapshot arrives.
func TestAuditReportsMissingChanges(t *testing.T) {
	t.Parallel()
	const signal = `{"type": "blocking", "data-collections": ["p.t"]}`
	for _, c := range []struct {
		name     string
		settings []string
		changes  func(*audited) []connectors.Change
		rows     int
		says     []string
	}{
		{"no snapshot", nil, func(x *audited) []connectors.Change { return x.change("u", 2, "", `"a"`) },
			1, []string{"source-table-incomplete", "without a snapshot", signal}},
		{"a skipped insert", nil, func(x *audited) []connectors.Change {
			return all(x.read("first", "last"), x.change("u", 3, "", `"a"`), x.change("u", 3, "", `"b"`))
		}, 3, []string{"never had", "replication slot", signal}},
		{"a skipped update", nil, func(x *audited) []connectors.Change { return all(x.readAll(), x.change("u", 1, `"lost"`, `"a"`)) },
			3, []string{"differs from the table's row in the column v", signal}},
		{"a snapshot that breaks off", nil, func(x *audited) []connectors.Change {
			return all(x.read("first", "true"), x.change("u", 1, "", `"a"`))
		}, 2, []string{"broke off", signal}},
		{"Oracle omits a text", nil, func(x *audited) []connectors.Change {
			x.connector = "oracle"
			return all(x.readAll(), x.change("u", 1, `""`, `""`))
		}, 3, []string{"ALTER TABLE p.t ADD SUPPLEMENTAL LOG DATA (ALL) COLUMNS", `["d.p.t"]`}},
		{"Oracle omits an optional value", nil, func(x *audited) []connectors.Change {
			x.connector = "oracle"
			return all(x.readAll(), x.change("u", 1, "null", "null"))
		}, 3, []string{"SUPPLEMENTAL"}},
		{"an insert takes a key", []string{"silver.keys=v"}, func(x *audited) []connectors.Change {
			return all(x.readAll(), x.change("c", 4, "", `"r1"`))
		}, 3, []string{"keys-collide", "silver.keys=id"}},
		{"an update takes a key", []string{"silver.keys=v"}, func(x *audited) []connectors.Change {
			return all(x.readAll(), x.change("u", 2, `"r2"`, `"r1"`))
		}, 2, []string{"keys-collide"}},
		{"an update without a before image takes a key", []string{"silver.keys=v"}, func(x *audited) []connectors.Change {
			return all(x.readAll(), x.change("u", 2, "", `"r1"`))
		}, 3, []string{"keys-collide"}},
		{"a snapshot has a key twice", []string{"silver.keys=v"}, func(x *audited) []connectors.Change {
			return all(x.read("first", "true"), x.event("r", "last", 3, "", `"r1"`))
		}, 2, []string{"keys-collide"}},
	} {
		inEveryMode(t, c.name, c.settings, func(x *audited, merge func([]connectors.Change)) {
			changes := c.changes(x)
			merge(changes)
			x.restart()
			x.expect("after the incident", c.rows, c.says...)
			x.restart()
			merge(changes)
			x.expect("after a replay", c.rows, c.says...)
			merge(x.readAll())
			x.expect("after a snapshot", 3)
		})
	}
}

func TestAuditAcceptsNormalStreams(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		settings []string
		rows     int
		changes  func(*audited) []connectors.Change
	}{
		{"a late insert", nil, 1, func(x *audited) []connectors.Change {
			late := x.change("c", 1, "", `"a"`)
			return all(x.change("u", 1, `"a"`, `"b"`), late)
		}},
		{"a late update", nil, 3, func(x *audited) []connectors.Change {
			snapshot, late := x.readAll(), x.change("u", 1, `"r1"`, `"a"`)
			return all(snapshot, x.change("u", 1, `"a"`, `"b"`), late)
		}},
		{"a replay", nil, 2, func(x *audited) []connectors.Change {
			snapshot := x.readAll()
			changes := all(x.change("u", 1, `"r1"`, `"a"`), x.change("u", 1, `"a"`, `"b"`), x.change("d", 1, `"b"`, ""))
			return all(snapshot, changes, changes)
		}},
		{"an incremental snapshot of a new table", nil, 2, func(x *audited) []connectors.Change {
			return all(x.change("u", 2, "", `"a"`), x.read("incremental", "incremental"))
		}},
		{"a first table with one row", nil, 1, func(x *audited) []connectors.Change {
			return all(x.read("first"), x.change("u", 1, "", `"a"`))
		}},
		{"a snapshot that starts again", nil, 3, func(x *audited) []connectors.Change {
			return all(x.read("first", "true"), x.readAll(), x.change("u", 1, "", `"a"`))
		}},
		{"the end of a snapshot in a slower partition", nil, 3, func(x *audited) []connectors.Change {
			snapshot := x.readAll()
			return append(all(snapshot[:2], x.change("u", 1, "", `"a"`)), at(snapshot[2], 1))
		}},
		{"a change that the snapshot already contains", nil, 3, func(x *audited) []connectors.Change {
			return all(x.readAll(), x.change("u", 1, `"older"`, `"r1"`))
		}},
		{"placeholders in a before image", nil, 3, func(x *audited) []connectors.Change {
			return all(x.readAll(), x.change("u", 1, `""`, `"a"`))
		}},
		{"another spelling", []string{"silver.columns.types=v:string"}, 1, func(x *audited) []connectors.Change {
			return all(x.change("c", 1, "", `"6.5"`), x.change("u", 1, `"6.500"`, `"7.000"`))
		}},
		{"Oracle sets a value to NULL", nil, 3, func(x *audited) []connectors.Change {
			x.connector = "oracle"
			return all(x.readAll(), x.change("u", 1, `"r1"`, "null"), x.change("u", 1, "null", "null"))
		}},
		{"a filter", []string{"silver.filter=after.v != 'r3'"}, 4, func(x *audited) []connectors.Change {
			return all(x.readAll(), x.change("u", 3, `"r3"`, `"a"`), x.change("u", 9, `"r3"`, `"a"`))
		}},
		{"a key that passes to another row", []string{"silver.keys=v"}, 3, func(x *audited) []connectors.Change {
			snapshot, late := x.readAll(), x.change("d", 1, `"r1"`, "")
			return all(snapshot, x.change("c", 4, "", `"r1"`), late)
		}},
	} {
		inEveryMode(t, c.name, c.settings, func(x *audited, merge func([]connectors.Change)) {
			for batch := range slices.Chunk(c.changes(x), 4) {
				merge(batch)
				x.must(x.m.Idle(t.Context()))
				if open := x.reporter.All(); len(open) > 0 {
					x.t.Fatal(open)
				}
			}
			x.expect("in the end", c.rows)
		})
	}
}

func TestAuditAsksForAnExplanation(t *testing.T) {
	t.Parallel()
	x := newAudited(t)
	x.merge(all(x.readAll(), x.change("u", 4, "", `"a"`))...)
	x.failure = errors.New("the broker is down")
	x.expect("without an answer", 4)
	x.failure = nil
	x.explanation = upstream.NormalForKey
	x.expect("an erased row", 4)
	x.explanation = upstream.Unexplained
	x.expect("which is settled", 4)
	x.merge(x.change("u", 5, "", `"a"`)...)
	x.expect("another row", 5, "never had")
	x.merge(x.read("incremental")...)
	x.expect("an incremental snapshot deletes no rows", 5, "never had")
}

func TestAuditAcceptsAnotherWritersDelete(t *testing.T) {
	t.Parallel()
	x := newAudited(t)
	x.merge(x.readAll()...)
	table, err := delta.Open(t.Context(), x.b, "silver/t")
	x.must(err)
	c := table.NewCommit(table.Cached())
	for f := range table.Cached().Files() {
		c.Remove(f)
	}

	c.Info(delta.CommitInfo{Operation: "DELETE"})
	x.must(c.Do(t.Context()).Err)
	x.restart()
	x.merge(x.change("u", 1, "", `"a"`)...)
	x.expect("the row returns", 1)
}

func TestAuditReportsAFilterThatWasTakenBack(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string][]string{
		"silver.filter": {"silver.filter=after.id < 3"},
		"a transform":   {"transforms=f", "transforms.f.type=org.apache.kafka.connect.transforms.Filter"},
	} {
		for fixName, fix := range map[string]func(*audited){
			"rebuild":  func(x *audited) { x.rebuildWith() },
			"snapshot": func(x *audited) { x.merge(x.readAll()...) },
		} {
			t.Run(name+"/"+fixName, func(t *testing.T) {
				x := newAudited(t)
				configure := func(settings ...string) {
					x.set(settings...)
					x.restart()
				}

				configure("silver.filter=after.id > 0")
				x.merge(x.read("first", "last")...)
				configure(settings...)
				x.merge(x.change("c", 3, "", `"a"`)...)
				x.expect("the former filter has dropped nothing", 2)
				configure(append(settings, "silver.filter=after.v != 'a && b' && after.id<3")...)
				x.expect("with a further condition", 2)
				configure("silver.filter=after.id < 3 && true || after.id == 3")
				x.expect("with an alternative", 2, "rows-lost")
				configure()
				x.expect("without the filter", 2, "rows-lost", "sluice table rebuild")
				fix(x)
				x.expect("after the fix", 3)
			})
		}
	}
}

// Older rows keep what a mask or an exclusion has left of a column. That calls for a rebuild, and is no sign of missing changes.
func TestAuditReportsAMaskThatWasTakenBack(t *testing.T) {
	t.Parallel()
	const transform = "transforms.h.type=org.apache.kafka.connect.transforms."
	for name, settings := range map[string][]string{
		"mask":         {"silver.columns.mask=v", "silver.columns.mask.salt=a-long-enough-salt"},
		"exclude":      {"silver.columns.exclude=v"},
		"include":      {"silver.columns.include=id"},
		"MaskField":    {"transforms=h", transform + "MaskField$Value", "transforms.h.fields=v", "transforms.h.replacement=x"},
		"ReplaceField": {"transforms=h", transform + "ReplaceField$Value", "transforms.h.exclude=v"},
	} {
		for fixName, fix := range map[string]func(*audited){
			"rebuild":  func(x *audited) { x.rebuildWith() },
			"snapshot": func(x *audited) { x.merge(x.readAll()...) },
		} {
			t.Run(name+"/"+fixName, func(t *testing.T) {
				x := newAudited(t, settings...)
				x.merge(x.readAll()...)
				x.expect("while it is hidden", 3)
				x.set()

				for id := 1; id <= 2; id++ {
					x.restart()
					x.merge(x.change("u", id, fmt.Sprintf(`"r%d"`, id), `"a"`)...)
					x.expect("afterwards", 3, "rows-lost", "exclusion of v was removed", "sluice table rebuild")
					if open := x.reporter.All(); strings.Contains(fmt.Sprint(open), "source-table-incomplete") {
						t.Fatal(open)
					}
				}

				x.merge(x.change("u", 4, "", `"a"`)...)
				x.expect("a real loss is still reported", 4, "rows-lost", "never had")
				fix(x)
				x.rest()
				if open := x.reporter.All(); strings.Contains(fmt.Sprint(open), "rows-lost") {
					t.Fatal(open)
				}
			})
		}
	}
}

// A mask applies to the names in the events, although the table still knows the column by its former name.
func TestAuditReportsAMaskThatIsLeftWithAFormerName(t *testing.T) {
	t.Parallel()
	const salt, renamed = "silver.columns.mask.salt=a-long-enough-salt", "silver.columns.renames=old:v"
	for _, first := range []string{"silver.columns.mask=old,v", "silver.columns.mask=old"} {
		x := newAudited(t, salt, renamed, first)
		x.merge(x.readAll()...)
		x.set(salt, renamed, "silver.columns.mask=old")
		x.restart()
		x.merge(x.change("u", 1, `"r1"`, `"a"`)...)
		x.expect("while the rename is declared", 3)
		x.set(salt, "silver.columns.mask=old")

		for id := 2; id <= 3; id++ {
			x.restart()
			x.merge(x.change("u", id, fmt.Sprintf(`"r%d"`, id), `"a"`)...)
			x.expect("afterwards", 3, "rows-lost", "exclusion of v was removed")
		}
	}
}

func TestAuditIgnoresAnExclusionThatHidNothing(t *testing.T) {
	t.Parallel()
	x := newAudited(t, "silver.columns.exclude=other")
	x.merge(x.readAll()...)
	x.set()
	x.restart()
	x.merge(x.change("u", 1, `"r1"`, `"a"`)...)
	x.expect("without the exclusion", 3)
}

// No captured stream leaves a notice of the audit, in whichever order its partitions arrive, and although a part is sent again.
func TestAuditOfStreams(t *testing.T) {
	t.Parallel()
	for _, name := range streams.Names {
		s := streams.Load(t, name)
		for table, want := range s.Tables {
			t.Run(name+"/"+table, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(1, 7))
				changes := repeated(rng, interleave(rng, decodeStream(t, s, want.Topics)))
				x := newAudited(t)
				for batch := range slices.Chunk(changes, 1+len(changes)/12) {
					x.now = x.now.Add(5 * time.Second)
					x.merge(batch...)
				}

				x.rest()
				if said := fmt.Sprint(x.reporter.All()); strings.Contains(said, "source-table-incomplete") {
					t.Error(said)
				}
			})
		}
	}
}

func TestAuditComparesColumnsWithADefault(t *testing.T) {
	t.Parallel()
	x := newAudited(t)
	r := x.w.declared(1, `{"type":"int32","default":1}`, "5")[0].Record
	x.merge(x.w.record(string(r.Key), strings.ReplaceAll(string(r.Value), `true,"field":"v"`, `false,"field":"v"`))...)
	x.merge(x.change("u", 1, "6", "7")...)
	x.expect("after a skipped update", 1, "in the column v")
}

// The shop of sluice dev has truncates, key changes, repeats, and late events in other partitions. None of them raises a notice.
func TestAuditOfTheShop(t *testing.T) {
	t.Parallel()
	mishaps := shop.Rough
	mishaps.Malformed = 0
	s := shop.New(shop.Options{Seed: 1, Schemas: true, Unavailable: true, Mishaps: mishaps})

	tables := map[string]*audited{}
	for range 100 {
		changes := map[string][]connectors.Change{}
		for range 20 {
			for _, r := range s.Next() {
				if tables[r.Topic] == nil {
					tables[r.Topic] = newAudited(t)
				}

				record := &connectors.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Key: r.Key, Value: r.Value}
				for _, h := range r.Headers {
					record.Headers = append(record.Headers, connectors.Header(h))
				}
				var err error
				changes[r.Topic], err = tables[r.Topic].w.dec.Decode(changes[r.Topic], record)
				tables[r.Topic].must(err)
			}
		}

		for topic, x := range tables {
			x.now = x.now.Add(2 * time.Second)
			x.merge(changes[topic]...)
			if len(x.reporter.Keys("source-table-incomplete")) > 0 {
				t.Fatal(x.reporter.All())
			}
		}
	}
}

// The commit that gives older rows the default of a new column is an UPDATE, but not another writer's.
func TestAuditContinuesAfterABackfill(t *testing.T) {
	t.Parallel()
	x := newAudited(t)
	x.merge(x.decode(pg("c", 1, 1, ""))...)
	x.merge(x.decode(pg("c", 2, 2, `"plan":"paid"`, planField))...)
	x.rest()
	x.restart()
	x.merge(x.decode(pg("u", 3, 3, `"plan":"paid"`, planField))...)
	x.expect("after a skipped insert", 3, "never had")
}

func TestTheEventsOfAHotKeyAreListedOnlyAFewTimes(t *testing.T) {
	t.Parallel()
	const updates = 500
	for _, mode := range []string{"silver.scd.type=1", "silver.scd.type=2"} {
		for _, c := range []struct {
			name       string
			id         int
			before     string
			isReversed bool
		}{
			{"a stored row", 1, "", false},
			{"a stored row with late events", 1, "", true},
			{"an unknown row", 9, "", false},
			{"wrong before images", 1, `"lost"`, false},
		} {
			x := newAudited(t, mode)
			x.merge(x.readAll()...)

			var changes []connectors.Change
			for i := range updates {
				changes = append(changes, x.change("u", c.id, c.before, fmt.Sprintf(`"%d"`, i))...)
			}
			if c.isReversed {
				slices.Reverse(changes)
			}

			if listed := x.merge(changes...).Listed; listed > 5*updates {
				t.Errorf("%s, %s: the merge has listed %d events for %d updates", mode, c.name, listed, updates)
			}
		}
	}
}
