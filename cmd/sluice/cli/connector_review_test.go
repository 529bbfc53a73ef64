package cli

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
)

// startWithOneUser starts the connector shop with some settings, for a topic that contains one user.
func startWithOneUser(t *testing.T, settings string) (*operator, *broker.Broker) {
	t.Helper()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users "+settings)
	return o, b
}

func TestTheAdviceForANewTableWithAHeldKeyWorksInItsOrder(t *testing.T) {
	t.Parallel()
	o, _ := startWithOneUser(t, "columns.new=review")
	o.until("connector notices shop", "cannot go on without id")

	notices := o.run(0, "connector notices shop", "!--approve-present")
	commands := regexp.MustCompile("`sluice ([^`]+)`").FindAllStringSubmatch(notices, -1)
	if len(commands) != 2 {
		t.Fatalf("want an approval and an erasure in %s", notices)
	}
	o.until("connector status shop", "users has columns that are awaiting review")

	o.run(0, commands[0][1], "!phone")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)
	o.run(0, strings.Replace(commands[1][1], "COLUMN", "phone", 1)+" --yes")
	o.run(0, "table cat bronze/shop.acme.users -o json", "!555-0101")
}

func TestAReviewThatBeginsTooEarlyAdvisesApprovingThePresentColumns(t *testing.T) {
	t.Parallel()
	o, b := startWithOneUser(t, "columns.approved=*.email")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)

	const approve = "connector columns shop --approve-present"
	o.run(0, "connector put shop --patch columns.new=review", "warning: .*"+approve)
	o.until("connector notices shop", "values-readable")
	o.run(0, "connector notices shop", approve, "!masks or excludes", "!--column phone")

	b.Put(tenantUser("acme", 4711, "555-0102"))
	o.until("connector notices shop", "(?s)cannot go on without id.*"+approve)

	o.run(0, approve)
	o.until("table cat silver/shop.acme.users", "555-0102")
	o.until("connector list", `shop .*\bok\b`)
	o.run(0, "connector put shop --patch columns.new=review", "!warning")
}

func TestAnApprovedColumnIsListedAsShownAfterADeclaredRename(t *testing.T) {
	t.Parallel()
	o, b := startWithOneUser(t, "columns.new=review columns.approved=*.id,*.phone")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)

	const shown, held = `mobile +stored +shown +columns.approved`, ` mail +stored +held`
	o.run(0, "connector put shop --reveal --patch topic.override.shop.acme.users.silver.columns.renames=phone:mobile,email:mail")
	o.run(0, "connector columns shop", shown, held)

	o.run(0, "connector stop shop") // so that no task with the earlier configuration gets the record
	o.until("connector list", `shop +STOPPED`)
	o.run(0, "connector resume shop")

	renamed := tenantUser("acme", 2, "555-0102")
	renamed.Value = bytes.Replace(renamed.Value, []byte("phone"), []byte("mobile"), 1)
	b.Put(renamed)
	o.until("table cat silver/shop.acme.users", "555-0102")
	o.run(0, "connector columns shop", shown, held)
}

func TestTheAdviceForAnExcludedKeySparesOtherTables(t *testing.T) {
	t.Parallel()
	o, _ := startWithOneUser(t, "bronze.columns.exclude=id,phone")
	o.untilTaskFails("has stopped before that record")

	const ownList = "topic.override.shop.acme.users.bronze.columns.exclude"
	var status bytes.Buffer
	Main(Streams{Out: &status, Err: &status}, o.env, []string{"connector", "status", "shop"}, "v1")
	if text := status.String(); !strings.Contains(text, ownList) || !strings.Contains(text, "other tables") {
		t.Fatalf("the status is %s", text)
	}

	o.run(0, "connector put shop --reveal --patch "+ownList+"=phone")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)
	o.run(0, "table cat bronze/shop.acme.users -o json", "!555-0101")
}
