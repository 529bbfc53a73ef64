package properties

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/expect"
)

// The first topic of this sink is keyed by mail, which the transform blanks. The second one is keyed by id.
const createBlanking = "connector create c topics=shop.orders,shop.orders_eu cdc.format=debezium-flat transforms=m " +
	"transforms.m.type=MaskField$Value transforms.m.fields=mail transforms.m.replacement=x silver.path=silver/${topic} "

// sendMembers sends a version of some rows to both topics, and waits until silver has them.
func (s story) sendMembers(plan string, ids ...int) {
	for _, id := range ids {
		value := toJSON(object{"id": id, "mail": plantedValue(id), "plan": plan})
		byMail := &kgo.Record{Topic: topics[0], Partition: int32(id % 2), Key: toJSON(object{"mail": plantedValue(id)}), Value: value}
		byID := &kgo.Record{Topic: topics[1], Key: toJSON(object{"id": id}), Value: value}
		must(s.producer.ProduceSync(context.Background(), byMail, byID).FirstErr())
	}
	time.Sleep(auditTime)
}

// wantPlans checks the IDs and the plans of the rows in the table of a topic.
func (s story) wantPlans(topic, want string) {
	s.t.Helper()
	s.run(fmt.Sprintf(`sql -o csv 'SELECT id, plan FROM silver."%s" ORDER BY id'`, topic),
		`id,plan\n`+strings.ReplaceAll(want, " ", `\n`)+`\n`,
		`!id,plan\n(\d.*\n){`+fmt.Sprint(len(strings.Fields(want))+1)+`}`)
}

func TestAnotherSaltPausesOnlyTheTablesThatHashTheirKeysWithIt(t *testing.T) {
	for _, other := range []string{"", "ginger"} {
		tell(t, func(s story) {
			s.run(createBlanking + "silver.columns.mask.salt=pepper")
			s.sendMembers("a", 1, 2)
			s.run("connector notices c", "no open notices")

			s.run("connector put c --patch silver.columns.mask.salt=" + other)
			s.sendMembers("b", 1)
			s.run("connector notices c", "rebuild-needed silver/shop.orders ", "another salt", "!orders_eu")
			s.wantPlans(topics[0], "1,a 2,a")
			s.wantPlans(topics[1], "1,b 2,a")

			s.run("connector put c --patch silver.columns.mask.salt=pepper")
			s.stopNode()
			s.startNode()
			s.sendMembers("c", 2)
			s.wantPlans(topics[0], "1,b 2,c")

			var why struct{ Events []any }
			s.get("/sluice/v1/tables/silver%2Fshop.orders/why?key="+url.QueryEscape("mail="+plantedValue(1)), &why)
			if len(why.Events) != 2 {
				s.t.Errorf("the events of a record key are %v", why.Events)
			}
		})
	}
}

func TestATableKeepsItsOwnSaltWhenTheSinkGetsOne(t *testing.T) {
	tell(t, func(s story) {
		s.run(createBlanking)
		s.sendMembers("a", 1, 2)
		s.run("connector notices c", "no open notices")

		s.run("connector put c --patch silver.columns.mask.salt=pepper")
		s.sendMembers("b", 1)
		s.wantPlans(topics[0], "1,b 2,a")

		s.run("table rebuild silver/shop.orders --yes")
		s.sendMembers("c", 2)
		s.wantPlans(topics[0], "1,b 2,c")
		s.run("connector notices c", "!salt")
	})
}

func TestTheHashOfAKeyThatDebeziumHasMaskedIsSalted(t *testing.T) {
	for _, settings := range []string{"", "silver.columns.mask.salt=s"} {
		tell(t, func(s story) {
			send := func(plan string, ids ...int) {
				for _, id := range ids {
					origin := object{"connector": "postgresql", "name": "shop", "table": "users", "lsn": time.Now().UnixMilli() + int64(id)}
					value := object{"before": nil, "after": object{"id": id, "mail": "****", "plan": plan}, "op": "c", "source": origin}
					record := &kgo.Record{Topic: topics[0], Key: toJSON(object{"mail": plantedValue(id)}), Value: toJSON(value)}
					must(s.producer.ProduceSync(context.Background(), record).FirstErr())
				}
				time.Sleep(auditTime)
			}

			s.run("connector create c topics=shop.orders " + settings)
			send("a", 1, 2, 3)
			s.stopNode()
			s.startNode()
			send("b", 1)
			s.run("table erase silver/shop.orders --yes --key mail="+plantedValue(3), "done", "!NOT FOUND")
			s.wantPlans(topics[0], "1,b 2,a")

			s.run("table rebuild silver/shop.orders --yes")
			send("c", 2)
			s.wantPlans(topics[0], "1,b 2,c")
			expect.Equal(t, planting{}.holder(s.lake, "silver/"), "", settings)
		})
	}
}

func TestANewTableWaitsIfItsKeysCertainlyShowAHiddenColumn(t *testing.T) {
	for _, c := range []struct {
		planting
		rows int
	}{
		{planting{format: "rows", key: "text", hiding: "mask"}, 10},
		{planting{format: "debezium", key: "other-name", hiding: "drop-field"}, 12},
		{planting{format: "avro", key: "prefixed", hiding: "exclude", table: "history"}, 10},
		{planting{format: "debezium", key: "column", hiding: "exclude"}, 1},
		{planting{format: "debezium", key: "column", hiding: "mask", transform: "flatten"}, 1},
	} {
		for _, confirms := range []bool{false, true} {
			tell(t, func(s story) {
				for id := 1; id <= c.rows; id++ {
					must(s.producer.ProduceSync(context.Background(), c.record("c", id, id)).FirstErr())
				}
				must((&sink{run: &run{site: s.site}, name: "c"}).configureAs(c.configure(true)))

				notices := s.notices()
				i := slices.IndexFunc(notices, func(n notice) bool { return strings.Contains(n.Text, "the table would show") })
				if i < 0 || c.holder(s.lake, "silver/") != "" {
					t.Fatalf("%+v: the table does not wait, and the notices are %+v", c, notices)
				}

				fix := saltVariable.ReplaceAllLiteralString(notices[i].commands()[0], salt)
				if confirms {
					_, fix, _ = strings.Cut(notices[i].Repair, "visible: ")
				}
				s.run(strings.TrimPrefix(fix, "sluice "))

				rows, _ := s.lake.read(plantedTable)
				expect.Equal(t, len(rows), c.rows, c, fix)
				expect.Equal(t, c.holder(s.lake, "silver/") != "", confirms, c, fix)
				if !confirms {
					s.run("connector notices c", "no open notices")
				}
			})
		}
	}
}

func TestAnErasureHoldsUnderAnotherSalt(t *testing.T) {
	const salt = "silver.columns.mask.salt="
	for _, c := range []struct{ first, second string }{{"", salt + "ginger"}, {salt + "pepper", salt + "ginger"}, {salt + "pepper", salt}} {
		tell(t, func(s story) {
			s.run(createBlanking + c.first)
			s.sendMembers("a", 1, 2, 3)

			erase := "table erase silver/shop.orders --key mail="
			for key, rows := range map[string]string{"x": "3 rows and", plantedValue(2): "1 row and"} {
				if err := s.command("sluice " + erase + key); !strings.Contains(fmt.Sprint(err), "permanently erases "+rows) {
					s.t.Errorf("the prompt should count %s: %v", rows, err)
				}
			}

			s.run(erase+plantedValue(2)+" --yes", "done", "!NOT FOUND")
			s.wantPlans(topics[0], "1,a 3,a")

			s.run("table rebuild silver/shop.orders --yes " + c.second)
			s.wantPlans(topics[0], "1,a 3,a")
			s.run(erase+plantedValue(2)+" --yes", "done") // A key that was never in the table would be refused.

			s.sendMembers("b", 2)
			s.wantPlans(topics[0], "1,a 2,b 3,a")
			s.run(erase+plantedValue(2)+" --yes", "done")
			s.wantPlans(topics[0], "1,a 3,a")

			s.run(erase+"x --yes", "done")
			s.run(`sql -o csv 'SELECT count(*) AS n FROM silver."shop.orders"'`, `n\n0\n`)
			s.run(`sql -o csv 'SELECT count(*) AS n FROM bronze."shop.orders" WHERE kafka_key IS NOT NULL'`, `n\n0\n`)
		})
	}
}

func TestAKeyThatEqualsAHiddenValueByChanceIsNoCopy(t *testing.T) {
	for _, users := range []string{"admin ann bob", "ann admin bob", "ann bob admin"} {
		tell(t, func(s story) {
			s.run("connector create c topics=shop.orders cdc.format=debezium-flat silver.columns.mask=creator silver.columns.mask.salt=s")
			for user := range strings.FieldsSeq(users) {
				record := &kgo.Record{Topic: topics[0], Key: toJSON(user), Value: toJSON(object{"n": 1, "creator": "admin"})}
				if user == "admin" {
					record.Partition = 1
				}
				must(s.producer.ProduceSync(context.Background(), record).FirstErr())
				time.Sleep(auditTime)
			}

			s.run(`sql -o csv 'SELECT count(*) AS n FROM silver."shop.orders"'`, `n\n3\n`)
			s.run("connector notices c", "no open notices")
			s.run("connector validate name=c topics=shop.orders cdc.format=debezium-flat silver.columns.exclude=creator", "!record keys")
		})
	}
}

func TestAHiddenValueThatIsTheKeyOfOnlySomeRowsIsReported(t *testing.T) {
	tell(t, func(s story) {
		for id := range 20 {
			mail := fmt.Sprintf("user%d@example.org", id)
			key := fmt.Sprint("account-", id)
			if id%5 == 4 { // Guests have no account.
				key = mail
			}
			record := &kgo.Record{Topic: topics[0], Key: toJSON(key), Value: toJSON(object{"n": id, "mail": mail})}
			must(s.producer.ProduceSync(context.Background(), record).FirstErr())
		}

		s.run("connector create c topics=shop.orders cdc.format=debezium-flat silver.columns.mask=mail silver.columns.mask.salt=s")
		s.run("connector notices c", "hides mail, but the record keys")
	})
}

func TestOnlyTellingValuesShowThatAKeyRepeatsAHiddenColumn(t *testing.T) {
	const settings = " topics=shop.orders cdc.format=debezium-flat silver.columns.mask=level silver.columns.mask.salt=s"
	for value, isTelling := range map[string]bool{`7`: false, `"1234"`: false, `4915112345678`: true, `"ann"`: true} {
		tell(t, func(s story) {
			record := &kgo.Record{Topic: topics[0], Key: []byte(value), Value: []byte(`{"n":1,"level":` + value + `}`)}
			must(s.producer.ProduceSync(context.Background(), record).FirstErr())

			want := "hides level, but the record keys of shop.orders contain its values, so silver/shop.orders shows them in _key"
			if !isTelling {
				want = "!record keys"
			}
			s.run("connector validate"+settings, want)
			s.run("connector create c"+settings, want)
			s.run("connector notices c", want)

			s.run("connector put c --patch silver.columns.mask=")
			s.run("connector notices c", "!record keys")
		})
	}
}
