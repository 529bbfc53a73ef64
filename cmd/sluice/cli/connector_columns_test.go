package cli

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
)

// tenantUser returns Debezium's event for a new row in the table users of a tenant.
func tenantUser(tenant string, id int, phone string) *kgo.Record {
	value := fmt.Sprintf(`{"op":"c","after":{"id":%d,"email":"e","phone":%q},"source":{"connector":"postgresql","name":"shop",`+
		`"db":"shop","schema":%q,"table":"users","lsn":%[1]d,"ts_ms":1766300600000}}`, id, phone, tenant)
	return broker.Rec("shop."+tenant+".users", 0, fmt.Sprintf(`{"id":%d}`, id), value)
}

func TestANewTenantWaitsUntilItsColumnIsApproved(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Topic("shop.globex.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users,shop.globex.users")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)
	o.run(0, "table erase silver/shop.acme.users --column phone --yes")

	b.Put(tenantUser("globex", 1, "555-0199"))
	o.until("connector notices shop", "sluice connector columns shop --approve shop.globex.users.phone")
	b.Put(tenantUser("acme", 4711, "555-0102"))
	o.until("table cat silver/shop.acme.users", "4711")
	o.run(0, "connector notices shop --dismiss column-held")
	o.until("connector status shop", `(?s)attention.*may have erased values`)

	o.run(0, "connector columns shop", `acme.users +phone +erased +erased`, `globex.users +phone +held +held +columns.new`)

	o.run(1, "connector columns shop --approve phone", "TOPIC.COLUMN")
	o.run(1, "connector columns shop --mask email", "needs a salt.*: set silver.columns.mask.salt", "!null")
	o.run(0, "connector columns shop --approve shop.*.users.fax", "warning: shop.*fax matches no present column")
	o.run(0, "connector columns shop --extend-erasure users.phone", "warning: users.phone matches no present column")
	o.run(0, "connector columns shop --approve shop.*.users.phone", `columns.approved=shop.\*.users.fax,shop.\*.users.phone`, "!warning")
	o.until("table list", `silver/shop.globex.users +\d+ +1 `)
	o.until("table cat silver/shop.globex.users", "555-0199")
	o.until("connector status shop", `\bok\b`)

	o.run(0, "connector columns shop --extend-erasure *.phone", "warning: the stored values of phone in shop.globex.users remain")
	b.Put(tenantUser("globex", 2, "555-0198"))
	o.until("table cat silver/shop.globex.users", "555-0198")

	o.run(1, "connector columns shop --lift-erasure phone", "not the ID of an erasure")
	id := regexp.MustCompile(`\d+-\d+-\w+`).FindString(o.run(0, "table erasures"))
	o.run(0, "connector columns shop --lift-erasure "+id, "columns.erasure.lifted="+id)
}

func TestTheStartOfAReviewKeepsErasedValuesOutOfBronze(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Topic("orders", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users,orders")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)
	o.run(0, "table erase silver/shop.acme.users --column phone --yes")

	renamed := tenantUser("acme", 2, "555-0102")
	renamed.Value = bytes.Replace(renamed.Value, []byte("phone"), []byte("mobile"), 1)
	b.Put(renamed)
	o.until("connector notices shop", "--extend-erasure shop.acme.users.mobile")
	o.run(0, "connector columns shop --approve-present", "!users.phone", "!users.mobile")
	o.run(0, "connector put shop --patch columns.new=review")

	b.Put(broker.Rec("orders", 0, `{"no":1}`, `{"op":"c","after":{"no":1},"source":{"connector":"postgresql","table":"orders","lsn":1}}`))
	o.until("table list", `bronze/orders +\d+ +1 `)
	o.run(0, "connector columns shop", `mobile +held +held`)
	o.run(0, "connector columns shop --extend-erasure shop.acme.users.mobile")
	o.until("table list", `bronze/shop.acme.users +\d+ +2 `)
	o.run(0, "table cat bronze/shop.acme.users -o json", "!555-010")
}

func TestAnExtendedErasureReportsTheValuesThatItLeaves(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Topic("shop.globex.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)
	o.run(0, "table erase silver/shop.acme.users --column phone --yes")

	b.Put(tenantUser("globex", 4711, "555-0199"))
	o.run(0, "connector create staff commit.interval.ms=10 topics=shop.globex.users columns.new=allow")
	o.until("table list", `silver/shop.globex.users +\d+ +1 `)
	o.run(0, "connector columns staff --extend-erasure shop.globex.users.phone", "warning: the stored values")

	const erase = "table erase silver/shop.globex.users --column phone"
	proc.Eventually(t, time.Minute, "the restarted task gets a record", func() (bool, string) {
		b.Put(tenantUser("globex", 4712, "555-0198"))
		notices := o.run(0, "connector notices staff")
		return strings.Contains(notices, "erasure-incomplete") && strings.Contains(notices, erase), notices
	})

	o.run(0, erase+" --yes")
	o.run(0, "table cat bronze/shop.globex.users -o json", "4711", "!555-019")
	proc.Eventually(t, time.Minute, "the notice is cleared", func() (bool, string) {
		notices := o.run(0, "connector notices staff")
		return !strings.Contains(notices, "erasure-incomplete"), notices
	})
}

func TestAReviewHoldsNewColumnsUntilTheyAreApprovedOrMasked(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Topic("shop.globex.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users,shop.globex.users columns.new=review "+
		"silver.columns.mask.salt=s silver.columns.mask=email", "leaves the values readable in bronze")
	o.until("connector notices shop", "cannot go on without id")
	o.run(0, "connector columns shop --approve-present", "columns.approved=shop.acme.users.id,shop.acme.users.phone")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)
	o.run(0, "table cat silver/shop.acme.users", "555-0101")

	o.run(0, "connector columns shop --approve shop.*.id")
	b.Put(tenantUser("globex", 4711, "555-0199"))
	o.until("connector notices shop", "--approve shop.globex.users.phone")
	o.run(0, "table cat silver/shop.globex.users", "4711", "!phone")
	o.run(0, "connector columns shop", `globex.users +phone +stored +held +columns.new`,
		`globex.users +email +stored +masked +silver.columns.mask`, `acme.users +phone +stored +shown +columns.approved`)

	o.run(0, "connector columns shop --mask phone", "silver.columns.mask=email,phone", "!warning")
	o.until("table cat silver/shop.globex.users -o json", `"phone":"[0-9a-f]{64}"`)
	o.run(0, "connector columns shop --reveal --mask mial", "warning: mial matches no present column")
	for _, pattern := range []string{"shop.*.users.iban", "ib*", "shop.acme.users.iban"} {
		o.run(1, "connector columns shop --mask "+pattern, "would mask nothing")
	}
	o.run(0, "connector columns shop --reveal --mask address.city", "mask=email,phone,mial,address.city")
	o.run(0, "connector columns shop --approve shop.globex.*", "warning: .* also approves columns that appear later")
}

func TestTheExclusionOfAHeldColumnOfAQuietTableIsNotUnknown(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Topic("orders", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users,orders columns.new=review columns.approved=*.id,*.no")
	o.until("connector notices shop", "--approve .*users.phone")

	o.run(0, "connector put shop --patch silver.columns.exclude=email,phone,typo")
	b.Put(broker.Rec("orders", 0, `{"no":1}`, `{"op":"c","after":{"no":1},"source":{"connector":"postgresql","table":"orders","lsn":1}}`))
	o.until("connector notices shop", `the column "typo"`)
	o.run(0, "connector put shop --reveal --patch silver.columns.exclude=email,phone")
	o.until("connector list", `shop .*\bok\b`)
}

func TestAnApprovalFillsInAColumnThatWasHeldOnAGuess(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users silver.columns.exclude=phone")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)

	renamed := tenantUser("acme", 4711, "555-0102")
	renamed.Value = bytes.Replace(renamed.Value, []byte("phone"), []byte("code"), 1)
	b.Put(renamed)
	o.until("connector notices shop", "code is awaiting review")
	o.run(0, "table cat silver/shop.acme.users", "4711", "!555")

	o.run(0, "connector columns shop --approve shop.*.users.code")
	o.until("table cat silver/shop.acme.users", "555-0102")
	o.run(0, "table cat silver/shop.acme.users", "!555-0101")
}

func TestAColumnThatBronzeExcludesNeverReachesTheLake(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	malformed := []string{`{"op":"?","after":{"phone":"555-0102"}}`, `{"after":{"phone":"555-0103`, "\x00\x01\x02555-0104", "2,e,555-0106"}
	for _, value := range malformed {
		b.Put(broker.Rec("shop.acme.users", 0, `{"id":2,"phone":"555-0105"}`, value))
	}

	b.Put(tenantUser("acme", 3, "555-0107"), tenantUser("acme", 4711, "555-0108"))

	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users cdc.format=debezium bronze.columns.exclude=phone")
	o.until("table list", `bronze/shop.acme.users +\d+ +7 `)
	o.until("table list", `silver/shop.acme.users +\d+ +3 `)
	o.run(0, "table cat silver/shop.acme.users", "4711")
	o.run(0, "connector columns shop", `phone +excluded +excluded +bronze.columns.exclude`)

	for _, table := range []string{"bronze/shop.acme.users", "bronze/_dead_letters", "silver/shop.acme.users"} {
		rows := o.run(0, "table cat -o json "+table)
		for _, text := range regexp.MustCompile(`[\w+/=-]+`).FindAllString(rows, -1) {
			decoded, _ := base64.StdEncoding.DecodeString(text) // other texts are checked as they are
			if strings.Contains(text+string(decoded), "555-010") {
				t.Fatalf("%s has an excluded value: %s", table, rows)
			}
		}
	}
}

// untilTaskFails waits until the status of the connector shop contains a text.
func (o *operator) untilTaskFails(text string) {
	o.t.Helper()
	proc.Eventually(o.t, time.Minute, "the task fails", func() (bool, string) {
		var out bytes.Buffer
		Main(Streams{Out: &out, Err: &out}, o.env, []string{"connector", "status", "shop"}, "v1")
		return strings.Contains(out.String(), text), out.String()
	})
}

func TestBronzeCannotExcludeAKnownKey(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)

	const put = "connector put shop --patch "
	o.run(1, put+"bronze.columns.exclude=phone,ID", "key column id of silver/shop.acme.users", "silver.columns.mask")
	o.run(1, put+"topic.override.shop.acme.users.bronze.columns.exclude=id", "key column id")
	o.run(1, put+"bronze.columns.exclude=phone silver.columns.renames=phone:mobile silver.keys=mobile", "key column mobile")
	o.run(0, put+"bronze.columns.exclude=phone,id.member")

	o.run(0, put+"--reveal bronze.columns.exclude= silver.columns.mask=id silver.columns.mask.salt=s")
	o.run(0, "table rebuild silver/shop.acme.users --yes")
	o.until("table cat silver/shop.acme.users -o json", `"id":"[0-9a-f]{64}"`)
}

func TestRecordsWhoseKeyBronzeExcludesStayInKafka(t *testing.T) {
	t.Parallel()
	const keyFromValue = " transforms=k transforms.k.type=org.apache.kafka.connect.transforms.ValueToKey transforms.k.fields=phone"
	for name, c := range map[string]struct{ excluded, key, fix, want string }{
		"a column":    {"phone", `{"email":"e","phone":"555-010%d"}`, "bronze.columns.exclude=", "555-0101"},
		"a member":    {"user.fax", `{"user":{"org":1,"fax":"555-010%d"}}`, "bronze.columns.exclude=", "555-0101"},
		"a transform": {"phone" + keyFromValue, `{"id":%d}`, "bronze.columns.exclude=", "555-0101"},
		"another key": {"phone", `{"phone":"555-010%d"}`, "silver.keys=id", "!555-010"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, b := newOperator(t)
			b.Topic("shop.acme.users", 1)
			for id := range 2 {
				r := tenantUser("acme", id, fmt.Sprint("555-010", id))
				r.Key = fmt.Appendf(nil, c.key, id)
				b.Put(r)
			}

			o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users bronze.columns.exclude="+c.excluded)
			o.untilTaskFails("has stopped before that record")

			o.run(0, "connector put shop --reveal --patch "+c.fix)
			o.until("table list", `silver/shop.acme.users +\d+ +2 `)
			o.run(0, "table cat bronze/shop.acme.users -o json", c.want)
		})
	}
}

func TestAnExcludedColumnThatCannotLeaveItsKeyStopsThePartitionWithoutALoss(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("users", 1)
	b.Put(broker.Rec("users", 0, "", `{"data":[{"id":"1","phone":"555-0101"}],"database":"shop","table":"users","type":"INSERT",`+
		`"pkNames":["id","phone"],"isDdl":false,"es":1766300600000,"ts":1766300600000,"id":1}`))
	o.run(0, "connector create shop commit.interval.ms=10 topics=users cdc.format=canal bronze.columns.exclude=phone")
	o.untilTaskFails("has stopped before that record")

	o.run(0, "connector put shop --reveal --patch bronze.columns.exclude=")
	o.until("table list", `silver/users +\d+ +1 `)
}

func TestTheAdviceRemovesARenamedColumnThatBronzeExcludes(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	renamed := func(id int) *kgo.Record {
		r := tenantUser("acme", id, "555-0102")
		r.Value = bytes.Replace(r.Value, []byte("phone"), []byte("code"), 1)
		return r
	}

	b.Topic("shop.acme.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users bronze.columns.exclude=phone")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)

	const exclude, erase = "connector put shop --patch bronze.columns.exclude=phone,code", "table erase silver/shop.acme.users --column code"
	b.Put(renamed(2))
	o.until("connector notices shop", "(?s)"+exclude+".*"+erase)
	o.run(0, exclude)
	o.run(0, erase+" --yes") // it is complete, since phone has never had a value

	b.Put(renamed(4711))
	o.until("table cat silver/shop.acme.users", "4711")
	o.run(0, "table cat bronze/shop.acme.users -o json", "4711", "!555-010")
}

func TestErasingAHeldColumnEndsItsNoticeUntilTheErasureIsLifted(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users columns.new=review columns.approved=*.id")
	o.until("connector notices shop", "columns email, phone are awaiting")

	o.run(0, "table erase silver/shop.acme.users --column phone --yes")
	o.until("connector notices shop", "column email is awaiting")

	o.run(0, "connector columns shop --approve *.email")
	o.until("table cat silver/shop.acme.users -o json", `"email":"e"`)
	o.until("connector list", `shop .*\bok\b`)

	id := regexp.MustCompile(`\d+-\d+-\w+`).FindString(o.run(0, "table erasures"))
	o.run(0, "connector columns shop --lift-erasure "+id)
	o.until("connector notices shop", "column phone is awaiting")
}

func TestErasingAColumnThatAQuietTableHoldsOnAGuessEndsItsNotice(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Topic("shop.globex.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users,shop.globex.users "+
		"topic.override.shop.acme.users.silver.columns.exclude=phone")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)

	b.Put(tenantUser("globex", 2, "555-0199"))
	o.until("connector notices shop", "phone is awaiting review")

	o.run(0, "table erase silver/shop.globex.users --column phone --yes")
	proc.Eventually(t, time.Minute, "the notice is cleared", func() (bool, string) {
		notices := o.run(0, "connector notices shop")
		return !strings.Contains(notices, "column-held"), notices
	})
}

func TestTheAdvisedApprovalEndsTheHoldOfAColumnThatHasMoved(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	insert := func(id int, columns ...string) {
		fields := `{"field":"id","type":"int32"}`
		row := fmt.Sprintf(`{"id":%d`, id)
		for _, name := range columns {
			fields += fmt.Sprintf(`,{"field":%q,"type":"string","optional":true}`, name)
			row += fmt.Sprintf(`,%q:"%[1]s-%d"`, name, id)
		}

		event := cdctest.Event{Op: "c", Before: "null", After: row + "}", Fields: fields, LSN: id, Commit: id, TsMs: int64(id), Table: "users"}
		b.Put(broker.Rec("users", 0, fmt.Sprintf(`{"id":%d}`, id), event.String()))
	}

	b.Topic("users", 1)
	insert(1, "old", "pin", "city")
	insert(2, "pin", "city", "new")
	o.run(0, "connector create shop commit.interval.ms=10 topics=users columns.new=review columns.approved=* "+
		"silver.columns.exclude=pin silver.columns.renames=old:new")
	o.until("connector notices shop", "city is awaiting review")
	o.run(0, "connector columns shop --approve users.city", "warning: .*--approve users.city:moved")

	advice := regexp.MustCompile(`connector columns shop --approve \S+`).FindString(o.run(0, "connector notices shop"))
	o.run(0, advice, "!warning")
	o.until("table cat silver/users", "city-2")
	o.run(0, "table cat silver/users", "old-1", "new-2", "!pin-")
	o.until("connector list", `shop .*\bok\b`)
}

func TestEveryColumnOfAStoredKeyMustStayInBronze(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	user := tenantUser("acme", 1, "555-0101")
	user.Key = []byte(`{"id":1,"phone":"555-0101"}`)
	b.Put(user)
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)

	for _, column := range []string{"id", "phone"} {
		o.run(1, "connector put shop --patch bronze.columns.exclude="+column, "key column "+column+" of silver/shop.acme.users")
	}
}
