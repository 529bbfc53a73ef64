package cli

import (
	"bytes"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// userWithoutPhone is like tenantUser for a tenant whose table has no such column.
func userWithoutPhone(tenant string, id int) *kgo.Record {
	rec := tenantUser(tenant, id, "")
	rec.Value = bytes.Replace(rec.Value, []byte(`,"phone":""`), nil, 1)
	return rec
}

// inSnapshot turns an event of tenantUser into a row of a snapshot, with a value for source.snapshot.
func inSnapshot(rec *kgo.Record, marker string) *kgo.Record {
	rec.Value = bytes.Replace(rec.Value, []byte(`"op":"c"`), []byte(`"op":"r"`), 1)
	rec.Value = regexp.MustCompile(`"lsn":\d+`).ReplaceAll(rec.Value, []byte(`"lsn":9000,"snapshot":"`+marker+`"`))
	return rec
}

func TestAColumnThatIsNoLongerExcludedHasANoticeUntilASnapshotArrives(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Topic("shop.globex.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	b.Put(userWithoutPhone("globex", 1))
	o.run(0, "connector create shop --reveal commit.interval.ms=10 topics=shop.acme.users,shop.globex.users columns.new=allow "+
		"bronze.columns.exclude=phone,email,fax")
	o.until("table list", `(?s)silver/shop.acme.users +\d+ +1 .*silver/shop.globex.users +\d+ +1 `)

	o.run(0, "connector put shop --reveal --patch bronze.columns.exclude=email")
	o.until("connector notices shop", `(?s)column-emptied.*phone of shop.acme.users`)
	o.run(0, "connector notices shop", "!phone of shop.globex", "!column email of", "!column fax of")
	o.until("connector status shop", "attention")

	b.Put(inSnapshot(tenantUser("acme", 1, "555-0101"), "first"))
	b.Put(inSnapshot(tenantUser("acme", 2, "555-0102"), "last"))
	o.until("table cat silver/shop.acme.users", "555-0101")
	o.until("connector list", `shop .*\bok\b`)
}

func TestALiftedErasureHasANoticeForTheTopicsThatHadTheColumn(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Topic("shop.globex.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	b.Put(userWithoutPhone("globex", 2))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users,shop.globex.users silver.path=silver/users")
	o.until("table list", `silver/users +\d+ +2 `)
	o.run(0, "table erase silver/users --column phone --yes")

	id := regexp.MustCompile(`\d+-\d+-\w+`).FindString(o.run(0, "table erasures"))
	o.run(0, "connector columns shop --lift-erasure "+id)
	o.until("connector notices shop", `(?s)column-emptied.*phone of shop.acme.users`)

	b.Put(userWithoutPhone("globex", 4711))
	o.until("table cat silver/users", "4711")
	o.run(0, "connector notices shop", "!phone of shop.globex")
}

func TestANewExclusionSaysThatBronzeKeepsEarlierValues(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users columns.new=review columns.approved=*.id", "!table erase")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)

	const warning = "remain readable in bronze.*table erase TABLE --column COLUMN"
	o.run(0, "connector put shop --patch bronze.columns.exclude=phone", warning)
	o.run(0, "connector put shop --reveal --patch topic.override.shop.acme.users.bronze.columns.exclude=phone,fax", warning)
	o.run(0, "connector put shop --patch commit.interval.ms=20", "!table erase")

	o.run(0, "table erase silver/shop.acme.users --column phone --yes")
	o.run(0, "table cat bronze/shop.acme.users -o json", "!555-0101")
}
