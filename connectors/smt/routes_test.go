package smt_test

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/testkit/expect"
)

// byRegion returns rules by which the table eu gets one region, the table all gets two, and the table idle has no pattern.
func byRegion(hasUpserts bool) *destination.Rules {
	return &destination.Rules{
		Tables:     []string{"idle", "eu", "all"},
		RouteField: "to",
		Patterns:   map[string]string{"eu": "eu", "all": "eu|us"},
		Upserts:    hasUpserts,
	}
}

func TestWithoutARouteFieldEachTableAppendsEveryRow(t *testing.T) {
	t.Parallel()

	rules := &destination.Rules{Tables: []string{"a", "b", "c"}, Keys: destination.Lists{"a": {"id"}}}
	rules.Partitions = destination.Lists{"b": {"year(at)"}}
	newPipeline(rules, "silver.filter=after.id == 1 || (after.id == 2 && after.at_year != null)").check(t,
		outcome{"all", keyOne, `{"id":1}`, "insert a (id=1); insert b (id=1); insert c (id=1)"},
		outcome{"filtered last", keyOne, `{"id":2,"at":"2025-01-02"}`, "insert b (id=2 at=2025-01-02 at_year=2025); filtered a; filtered c"},
		outcome{"none", keyOne, `{"id":3}`, "filtered a; filtered b; filtered c"},
		outcome{"no value", keyOne, "", "skipped *"},
	)
}

func TestARouteSelectsTheTablesWhosePatternsMatchAllOfIt(t *testing.T) {
	t.Parallel()

	rules := byRegion(false)
	rules.OperationField = "op"
	newPipeline(rules, "").check(t,
		outcome{"two tables", "", `{"to":"eu"}`, "insert eu (to=eu); insert all (to=eu)"},
		outcome{"one table", "", `{"to":"us"}`, "insert all (to=us)"},
		outcome{"a part matches", "", `{"to":"europe"}`, "unrouted topic"},
		outcome{"null", "", `{"to":null}`, "unrouted topic"},
		outcome{"no deletes without upserts", "", `{"to":null,"op":"D"}`, "unrouted topic"},
	)
}

func TestADynamicRouteIsTheNameOfItsTable(t *testing.T) {
	t.Parallel()

	longest := strings.Repeat("t", 200)
	newPipeline(&destination.Rules{RouteField: "meta.table"}, "").check(t,
		outcome{"nested", "", `{"meta":{"table":"DB.A"}}`, `insert db.a (meta={"table":"DB.A"})`},
		outcome{"dots first", "", `{"meta.table":"b","meta":{"table":"a"}}`, `insert b (meta.table=b meta={"table":"a"})`},
		outcome{"longest", "", `{"meta.table":"` + longest + `"}`, "insert " + longest + " (meta.table=" + longest + ")"},
		outcome{"too long", "", `{"meta.table":"t` + longest + `"}`, "refused: not a table name"},
		outcome{"empty part", "", `{"meta.table":"db."}`, "refused: not a table name"},
		outcome{"misspelled", "", `{"meta":{"tabel":"a"}}`, `refused: the record has "tabel"`},
	)
}

func TestTheOperationFieldDecidesWhatARowDoes(t *testing.T) {
	t.Parallel()

	rules := upserts()
	newPipeline(rules, "").check(t,
		outcome{"no field", keyOne, `{"op":"D"}`, "update t key(id=1) (op=D)"},
		outcome{"no key", "", `{"id":1}`, "refused: set iceberg.tables.default-id-columns"},
	)

	rules.OperationField = "op"
	newPipeline(rules, "").check(t,
		outcome{"insert", keyOne, `{"op":"I"}`, "insert t key(id=1) (op=I)"},
		outcome{"update", keyOne, `{"op":"update"}`, "update t key(id=1) (op=update)"},
		outcome{"delete", keyOne, `{"op":" d"}`, "delete t key(id=1) partial(op= d)"},
		outcome{"missing", keyOne, `{"n":1}`, "insert t key(id=1) (n=1)"},
	)
}

func TestEachTableHasItsOwnIDColumns(t *testing.T) {
	t.Parallel()

	rules := &destination.Rules{Tables: []string{"log", "one", "two"}, Upserts: true, Keys: destination.Lists{"one": {"a"}, "two": {"a", "b"}}}
	newPipeline(rules, "").check(t,
		outcome{"row", keyOne, `{"a":2,"b":3}`, "insert log (a=2 b=3); update one key(a=2) (a=2 b=3); update two key(a=2 b=3) (a=2 b=3)"},
		outcome{"missing column", keyOne, `{"a":2}`, `refused: there is no field "b"`},
		outcome{"nameless key", "2", "", "tombstone one key(a=2); tombstone two key(_key=2)"},
		outcome{"named key", keyOne, "", "tombstone one key(id=1); tombstone two key(id=1)"},
		outcome{"wide key", `{"_key":1,"b":2}`, "", "tombstone one key(_key=1 b=2); tombstone two key(_key=1 b=2)"},
	)

	rules.Tables = []string{"log"}
	newPipeline(rules, "").check(t, outcome{"no table takes a tombstone", keyOne, "", "skipped topic"})
}

func TestBesideIDColumnsOnlyTheKeyOfADatabaseIsKept(t *testing.T) {
	t.Parallel()

	newPipeline(upserts(), unwrapping+"silver.keys=n").check(t,
		outcome{"plain event", keyOne, `{"id":1,"n":2}`, "update t (id=1 n=2)"},
		outcome{"database", keyOne, event("c", "null", `{"id":1,"n":2}`), "insert t<orders key(id=1) (id=1 n=2)"},
		outcome{"other key", `{"id":5}`, event("c", "null", `{"id":1,"n":2}`), "insert t<orders (id=1 n=2)"},
		outcome{"delete", keyOne, event("d", `{"id":1,"n":0,"m":3}`, "null"), "delete t<orders partial(id=1 n=0 m=3)"},
		outcome{"an update has its own", keyOne, event("u", `{"id":1,"n":null}`, `{"id":1,"n":0}`),
			"update t<orders key(id=1) keyOnly(id=1 n=null) (id=1 n=0)"},
		outcome{"made-up ID", keyOne, event("d", `{"id":1,"n":null}`, "null"), "refused: not the ID column n"},
	)

	newPipeline(upserts(), unwrapping+"silver.keys=n; transforms.u."+deleteMode+"rewrite").check(t,
		outcome{"made-up ID in a rewritten delete", keyOne, event("d", `{"id":1,"n":null}`, "null"), "refused: not the ID column n"},
	)
}

func TestADeleteWithoutARouteBecomesATombstone(t *testing.T) {
	t.Parallel()

	const unknown = "refused: the delete has no value in the route field to"

	rules := byRegion(true)
	rules.OperationField = "op"
	newPipeline(rules, "silver.keys=id").check(t,
		outcome{"routed", keyOne, `{"op":"D","to":"us"}`, "delete all partial(op=D to=us)"},
		outcome{"another route", keyOne, `{"op":"D","to":"asia"}`, "unrouted delete topic"},
		outcome{"no delete", keyOne, `{"op":"U","to":null}`, "unrouted topic"},
		outcome{"absent", "1", `{"op":"D"}`, "tombstone - key(id=1)"},
		outcome{"empty", keyOne, `{"op":"D","to":""}`, "tombstone - key(id=1)"},
		outcome{"no key", "", `{"op":"D","to":""}`, unknown},
		outcome{"another key", keyOne, `{"op":"D","id":2}`, unknown},
		outcome{"real tombstone", "1", "", "tombstone * key(id=1)"},
	)

	complete := strings.Replace(event("d", `{"id":1,"to":""}`, "null"), "postgresql", "mysql", 1)
	rules.Patterns["eu"] = "eu|"
	newPipeline(rules, unwrapping+"silver.keys=id").check(t,
		outcome{"the key finds the row", keyOne, `{"op":"D","to":""}`, "tombstone - key(id=1)"},
		outcome{"only the empty route finds it", "", `{"op":"D","to":""}`, "delete eu partial(op=D to=)"},
		outcome{"absent is not empty", "", `{"op":"D"}`, unknown},
		outcome{"really empty", keyOne, complete, "delete eu<orders partial(id=1 to=)"},
		outcome{"made up", keyOne, event("d", `{"id":1,"to":0}`, "null"), "tombstone -<orders key(id=1)"},
	)

	keyOnly := event("d", `{"id":1,"to":null}`, "null")
	expect.Equal(t, newPipeline(rules, unwrapping).first(keyOne, keyOnly).Source.Connector, "debezium")
	newPipeline(rules, unwrapping+"transforms.u."+deleteMode+"rewrite").check(t, outcome{"rewritten as a row", keyOne, keyOnly, unknown})
}

func TestARoutedDeleteThatNoTableAppliesLeavesAMarker(t *testing.T) {
	t.Parallel()

	deleted := event("d", `{"id":1,"to":"us"}`, "null")
	rules := byRegion(true)
	newPipeline(rules, unwrapping).check(t,
		outcome{"a table without a key", keyOne, deleted, "skipped delete topic<orders"},
		outcome{"no table", keyOne, event("d", `{"id":1,"to":"asia"}`, "null"), "unrouted delete topic<orders"},
	)

	const rewriting = unwrapping + "transforms.u." + deleteMode + "rewrite-with-tombstone"
	const appendedRow = "insert all<orders (id=1 to=us __deleted=true)"
	newPipeline(rules, rewriting).check(t, outcome{"appended", keyOne, deleted, appendedRow + "; skipped delete topic<orders"})

	rules = &destination.Rules{Tables: []string{"all"}, Upserts: true}
	newPipeline(rules, rewriting).check(t, outcome{"no route field", keyOne, deleted, appendedRow})
}

func TestATruncateReachesTheTablesThatMayHaveItsRows(t *testing.T) {
	t.Parallel()

	const keyed = unwrapping + "silver.keys=id;"
	const byTable = keyed + "transforms.u.add.fields=table:to; transforms.u.add.fields.prefix="
	truncate := event("t", "null", "null")
	dynamic := &destination.Rules{RouteField: "to", Upserts: true}

	const all = "truncate table idle<orders; truncate table eu<orders; truncate table all<orders"
	newPipeline(byRegion(true), keyed).check(t, outcome{"listed", keyOne, truncate, all})
	newPipeline(byRegion(true), byTable).check(t, outcome{"routed elsewhere", "", truncate, "skipped topic<orders"})
	newPipeline(dynamic, byTable).check(t, outcome{"routed by its source", "", truncate, "truncate table orders<orders"})
	newPipeline(dynamic, keyed).check(t, outcome{"unknown", "", truncate, "refused: a truncate has no field to"})

	copying := keyed + "transforms.c.type=CopyValue; transforms.c.source.field=n; transforms.c.target.field=m"
	newPipeline(upserts(), copying).check(t,
		outcome{"a truncate needs no columns", "", *envelope("id:int64", "t", "null", "null", "null"), "truncate table t<orders"},
		outcome{"a row needs them", keyOne, *envelope("id:int64", "c", "null", keyOne, "null"), `refused: there is no field "n"`},
	)
}

func TestADroppedRowKeepsItsOriginUnderARouteField(t *testing.T) {
	t.Parallel()

	const dropping = "transforms.f.type=Filter;"
	inserted := event("c", "null", keyOne)

	newPipeline(byRegion(true), dropping+unwrapping).check(t,
		outcome{"before it is opened", keyOne, inserted, "filtered -<orders"},
		outcome{"refused by the decoder", keyOne, event("x", "null", keyOne), "filtered -<orders"},
		outcome{"a truncate", "", event("t", "null", "null"), "filtered -"},
	)

	newPipeline(byRegion(true), unwrapping+dropping).check(t,
		outcome{"after it is opened", keyOne, event("x", "null", keyOne), "filtered -<orders"},
		outcome{"an opened truncate", "", event("t", "null", "null"), "filtered -"},
	)
	newPipeline(byRegion(true), dropping+inShanghai).check(t, outcome{"never opened", keyOne, inserted, "filtered -"})
	newPipeline(byRegion(false), dropping+unwrapping).check(t, outcome{"no upserts", keyOne, inserted, "filtered -"})
	newPipeline(upserts(), dropping+unwrapping).check(t, outcome{"no route field", keyOne, inserted, "filtered -"})
	expect.Equal(t, *newPipeline(byRegion(true), dropping).first("", keyOne).Source, connectors.Source{Connector: "append"})
}

func TestTheTableFieldNamesTheTableOfAnEvent(t *testing.T) {
	t.Parallel()

	const byType = smt.TableFieldKey + "=type;"
	const noName = "refused: a single value of at most 80 bytes"
	longest := strings.Repeat("t", 80)

	p := newPipeline(nil, byType)
	p.check(t,
		outcome{"text", "", `{"type":"Click"}`, "insert Click (type=Click)"},
		outcome{"number", "", `{"n":1,"type":7}`, "insert 7 (n=1 type=7)"},
		outcome{"empty", "", `{"type":""}`, "insert topic (type=)"},
		outcome{"absent", "", `{"n":1}`, "insert topic (n=1)"},
		outcome{"no event", "", "", "skipped *"},
		outcome{"longest", "", `{"type":"` + longest + `"}`, "insert " + longest + " (type=" + longest + ")"},
		outcome{"too long", "", `{"type":"t` + longest + `"}`, noName},
		outcome{"object", "", `{"type":{}}`, noName},
		outcome{"array", "", `{"type":[]}`, noName},
		outcome{"log", "", `{"type":"_delta_log"}`, noName},
		outcome{"parent", "", `{"type":".."}`, noName},
	)

	reused := recordOf("", `{"type":"view"}`)
	view := expect.Must(p.Decode(nil, reused))[0].Source
	clear(reused.Value)
	expect.Equal(t, *view, connectors.Source{Connector: "append", Table: "view"})

	p.first("", `{"type":"other"}`)
	expect.Equal(t, p.first("", `{"type":"view"}`).Source == view, true, "events of one table share their source")

	newPipeline(nil, byType+"transforms.f.type=Filter").check(t, outcome{"dropped", "", `{"type":"a"}`, "filtered -"})
	newPipeline(nil, "transforms.f.type=Filter").check(t, outcome{"dropped without the field", "", `{"type":"a"}`, "filtered topic"})
}

func TestAWatcherSeesWhereTheFieldsOfRoutesAreLookedFor(t *testing.T) {
	t.Parallel()

	unrouted := upserts()
	unrouted.OperationField = "op"

	route := smt.Named{Setting: "iceberg.tables.route-field", Column: "meta.to"}
	operation := smt.Named{Setting: "iceberg.tables.cdc-field", Column: "op"}
	table := smt.Named{Setting: smt.TableFieldKey, Column: "meta.to"}

	for want, c := range map[string]struct {
		pipeline
		named []smt.Named
	}{
		"[meta.to][meta n]": {newPipeline(&destination.Rules{RouteField: "meta.to", OperationField: "op"}, ""), []smt.Named{route, operation}},
		"[meta n]":          {newPipeline(unrouted, ""), []smt.Named{operation}},
		"[meta.to]":         {newPipeline(nil, smt.TableFieldKey+"=meta.to"), []smt.Named{table}},
	} {
		seen := ""
		expect.Equal(t, c.chain.Watch(func(_ smt.Named, s *connectors.Shape) { seen += fmt.Sprint(s.Names) }), c.named)

		c.first(keyOne, `{"meta":{"to":"a"},"n":1}`)
		c.first(keyOne, "")
		expect.Equal(t, seen, want)
	}
}

func TestHiddenNamesAreAlsoHiddenInAnUnopenedPayload(t *testing.T) {
	t.Parallel()

	const wrapper = `{"schema":1,"payload":{"a":"secret","b":"secret","c":1}}`
	rules := &destination.Rules{Tables: []string{"t"}}

	newPipeline(rules, "mask=a,z; renames=b:z; exclude=c").check(t,
		outcome{"wrapper", "", wrapper, `insert t (schema=1 payload={"a":"#","b":"#"})`},
		outcome{"no wrapper", "", `{"payload":{"a":1,"c":1}}`, `insert t (payload={"a":1,"c":1})`},
	)
	newPipeline(rules, "mask=b").check(t, outcome{"only masks", "", wrapper, `insert t (schema=1 payload={"a":"secret","b":"#","c":1})`})
	newPipeline(nil, "mask=b").check(t,
		outcome{"another class", "", wrapper, `insert topic (schema=1 payload={"a":"secret","b":"secret","c":1})`},
	)
}
