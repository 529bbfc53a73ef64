package postgres

import (
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/expect"
)

func testKeysOfPartitions(f *fixture) {
	keyed := func(table string, columns ...string) {
		f.options.KeyColumns = append(f.options.KeyColumns, capture.KeyColumns{Table: patterns(table)[0], Columns: patterns(columns...)})
	}
	keyed("public.log", "day", "line")
	f.start(`CREATE TABLE a (id int, m int) PARTITION BY LIST (m); CREATE TABLE b (LIKE a) PARTITION BY LIST (m);
		CREATE TABLE mixed (LIKE a) PARTITION BY LIST (m); CREATE TABLE bag (LIKE a) PARTITION BY LIST (m);
		CREATE TABLE a1 PARTITION OF a (PRIMARY KEY (id)) FOR VALUES IN (1); CREATE TABLE a2 PARTITION OF a (PRIMARY KEY (id)) FOR VALUES IN (2);
		CREATE TABLE b1 PARTITION OF b (PRIMARY KEY (m, id)) DEFAULT; CREATE TABLE bag1 PARTITION OF bag (PRIMARY KEY (id)) DEFAULT;
		CREATE TABLE m1 PARTITION OF mixed (PRIMARY KEY (id)) FOR VALUES IN (1); CREATE TABLE m2 PARTITION OF mixed (PRIMARY KEY (m)) DEFAULT;
		ALTER TABLE a1 REPLICA IDENTITY FULL; ALTER TABLE bag1 REPLICA IDENTITY FULL`)

	entries := f.entries()
	const setting = "'message.key.columns=public.log:day,line;public.a:id;public.b:m,id'"
	f.equal(fails[*capture.Finding](f, entries["a"].Problem, setting, "unique across partitions").Repair, "")
	f.equal(entries["mixed"].Problem.Repair, `ALTER TABLE "public"."m1" REPLICA IDENTITY FULL;`+"\n"+
		`ALTER TABLE "public"."m2" REPLICA IDENTITY FULL;`)
	f.equal(entries["bag"].Problem == nil, true)

	keyed("public.a", "id")
	f.sql("CREATE TABLE a3 PARTITION OF a (PRIMARY KEY (id)) FOR VALUES IN (3)")
	f.publish()
	f.sql("INSERT INTO a VALUES (7, 2); UPDATE a SET m = 3")
	f.expect("insert a (*id=7 m=2)", "delete a (*id=7 m=?)", "insert a (*id=7 m=3)")
}

func TestThePartitionWithoutAKeyIsNamed(t *testing.T) {
	parent := &table{relation: &relation{Schema: "public", Name: "log", Kind: "p"}}
	parent.leaves = []*relation{{Schema: "public", Name: "may", Replica: []string{"id"}}, {Schema: "public", Name: "june"}}

	harm, _ := (&catalogue{options: &capture.Options{}, publication: &publication{options: &capture.Options{}}}).harm(parent)
	expect.Contains(t, harm.Text, "partition public.june of table public.log has no replica identity (it has no primary key)")
	expect.Equal(t, harm.Table, parent.id())
}
