package node

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/worker/erase"
)

// visits is a node with a topic db of plain events, and the sink a, which appends them without bronze.
type visits struct {
	*testNode
	br *broker.Broker
}

func startVisits(t *testing.T, settings ...string) *visits {
	return startVisitsWith(t, Options{}, settings...)
}

func startVisitsWith(t *testing.T, o Options, settings ...string) *visits {
	t.Parallel()
	v := &visits{br: broker.Start(t)}
	v.br.Topic("db", 2)
	v.testNode = startNodeWith(t, o, v.br.Servers())
	v.sinkWithoutBronze("a", settings...)
	return v
}

func (v *visits) sinkWithoutBronze(name string, settings ...string) {
	v.tb.Helper()
	v.sink(name, append([]string{"cdc.format", "append", "bronze.enabled", "false"}, settings...)...)
}

// visit returns the n'th event, about a user. It has the time of its creation, also if it is sent again.
func visit(n int, user string) *kgo.Record {
	r := broker.Rec("db", int32(n%2), "", fmt.Sprintf(`{"n":%d,"user":%q,"page":"/%[2]s"}`, n, user))
	r.Timestamp = time.Now()
	return r
}

func resent(r *kgo.Record) *kgo.Record {
	copied := again(r)
	copied.Timestamp = r.Timestamp
	return copied
}

func broken(r *kgo.Record) *kgo.Record {
	r.Value = r.Value[:len(r.Value)-1]
	return r
}

// wantNumbers waits until a table has the events with some numbers, each once.
func (v *visits) wantNumbers(table, numbers string) {
	v.tb.Helper()
	v.answers("SELECT string_agg(CAST(n AS text), ',' ORDER BY n) AS numbers FROM "+table, `"`+numbers+`"`)
}

// eraseUser requests an erasure from silver/db, and waits until it has a state.
func (v *visits) eraseUser(column, value, state string) erase.Receipt {
	v.tb.Helper()
	var r erase.Receipt
	body := fmt.Sprintf(`{"where":{"column":%q,"values":[%q]}}`, column, value)
	if err := json.Unmarshal([]byte(v.call("POST", "/sluice/v1/tables/silver%2Fdb/erase", body, 202)), &r); err != nil {
		v.tb.Fatal(err)
	}
	return v.receipt("/sluice/v1/erasures/"+r.ID, state)
}

func TestEventsWithoutBronzeAreErasedByValue(t *testing.T) {
	v := startVisits(t, "silver.columns.mask", "user", "silver.columns.mask.salt", "salt")
	v.sinkWithoutBronze("b", "silver.path", "silver/pages", "silver.columns.exclude", "user")
	first := visit(1, "zelda")
	v.br.Put(first, visit(2, "ann"), broken(visit(3, "zelda")), visit(4, "zelda"), visit(5, "bob"))
	v.wantNumbers("silver.db", "1,2,4,5")
	v.wantNumbers("silver.pages", "1,2,4,5")
	v.call("PUT", "/connectors/pages/config", object("connector.class", "LakehouseGold", "gold.path", "gold/totals",
		"gold.query", "SELECT page, sum(n) AS n FROM silver.db GROUP BY page"), 201)
	v.wantNumbers("gold.totals", "2,5,5")

	// A writer has uploaded this file, and has not committed it.
	files, err := filepath.Glob(filepath.Join(v.lake, "silver/db/*.parquet"))
	if err != nil {
		t.Fatal(err)
	}
	for i, file := range files {
		if err := os.Link(file, filepath.Join(v.lake, "silver/db", fmt.Sprintf("part-uncommitted-%d.parquet", i))); err != nil {
			t.Fatal(err)
		}
	}

	v.eraseUser("user", "zedla", "refused")
	if r := v.eraseUser("user", "zelda", "done"); r.Records != 3 {
		t.Errorf("the receipt is %+v, want 3 records", r)
	}
	v.wantNoFileWith("zelda")

	v.br.Put(resent(first), visit(7, "eve"))
	v.wantNumbers("silver.db", "2,5,7")
	v.wantNumbers("silver.pages", "2,5,7")
	v.wantNumbers("gold.totals", "2,5,7")

	// Neither a retry nor a reset brings them back.
	v.try("POST", "/sluice/v1/connectors/a/letters/retry", "")
	v.stopSink()
	v.call("PATCH", "/connectors/a/offsets", offsetsOf("0", "0"), 200)
	v.br.Put(visit(8, "eve"), visit(9, "eve"))
	v.call("PUT", "/connectors/a/resume", "", 202)
	v.wantNumbers("silver.db", "2,5,7,8,9")
	v.wantNoFileWith("zelda")
}

func TestEventThatArrivesDuringAnErasureWithoutBronzeStaysErased(t *testing.T) {
	banned := make(chan struct{}, 1)
	arrived, cancel := context.WithCancel(t.Context())
	defer cancel()

	v := startVisitsWith(t, Options{Crash: func(phase string) {
		if phase == "erase-banned" && arrived.Err() == nil {
			banned <- struct{}{}
			<-arrived.Done()
		}
	}})
	v.br.Put(visit(1, "zelda"), visit(2, "ann"))
	v.wantNumbers("silver.db", "1,2")

	var r erase.Receipt
	answer := v.call("POST", "/sluice/v1/tables/silver%2Fdb/erase", `{"where":{"column":"user","values":["zelda","yann"]}}`, 202)
	if err := json.Unmarshal([]byte(answer), &r); err != nil {
		t.Fatal(err)
	}

	<-banned
	v.br.Put(visit(3, "yann"))
	v.wantNumbers("silver.db", "1,2,3")
	cancel()
	r = v.receipt("/sluice/v1/erasures/"+r.ID, "done")
	if r.Records != 2 || r.NotFound != 0 {
		t.Errorf("the receipt is %+v, want 2 records and all values found", r)
	}

	v.stopSink()
	v.call("PATCH", "/connectors/a/offsets", offsetsOf("0", "0"), 200)
	v.br.Put(visit(4, "eve"), visit(5, "eve"))
	v.call("PUT", "/connectors/a/resume", "", 202)
	v.wantNumbers("silver.db", "2,4,5")
	v.wantNoFileWith("yann")
}

func TestEventsWithoutBronzeAreNotSelectedByAnExcludedColumn(t *testing.T) {
	v := startVisits(t, "silver.columns.exclude", "user")
	v.br.Put(broken(visit(1, "ann")), visit(3, "ann"))
	v.wantNumbers("silver.db", "3")
	if r := v.eraseUser("user", "ann", "refused"); !strings.Contains(r.Problem, "silver/db does not store user") {
		t.Errorf("the receipt is %+v", r)
	}
}

func TestErasureWithoutBronzeIsIncompleteWhereItCannotKnowTheRecords(t *testing.T) {
	v := startVisits(t, "silver.filter", "after.n < 2", "silver.columns.mask", "user", "silver.columns.mask.salt", "a")
	v.sinkWithoutBronze("b", "silver.path", "silver/others", "silver.columns.mask", "user", "silver.columns.mask.salt", "b")
	v.br.Put(visit(0, "ann"), visit(1, "bob"), visit(2, "ann"))
	v.wantNumbers("silver.db", "0,1")
	v.wantNumbers("silver.others", "0,1,2")

	for value, want := range map[string]string{"ann": "the rows of silver/others", smt.MaskOf("bob", "a"): "original field and values"} {
		if r := v.eraseUser("user", value, "incomplete"); !strings.Contains(strings.Join(r.NotReached, "\n"), want) {
			t.Errorf("the receipt is %+v, want it to name %s", r, want)
		}
	}
	v.wantNumbers("silver.others", "2")
}

func TestEventsWithoutBronzeAreErasedFromOneOfManyTables(t *testing.T) {
	v := startVisits(t, "format.append.table.field", "user", "silver.path", "silver/${table}")
	v.br.Put(visit(1, "db"), visit(2, "db"), visit(3, "other"))
	v.wantNumbers("silver.db", "1,2")
	v.wantNumbers("silver.other", "3")
	v.eraseUser("n", "1", "done")

	v.br.Put(visit(4, "db"), visit(5, "other"))
	v.wantNumbers("silver.db", "2,4")
	v.wantNumbers("silver.other", "3,5")

	v.call("POST", "/sluice/v1/tables/silver%2Fdb/erase", `{"column":"page"}`, 202)
	v.until("/sluice/v1/erasures", "sluice table erase silver/other --column page")
	v.answers("SELECT count(page) AS pages FROM silver.db", `"pages":0`)
}

func TestColumnWithoutBronzeIsErased(t *testing.T) {
	v := startVisits(t, "silver.columns.exclude", "page", "transforms", "t",
		"transforms.t.type", "org.apache.kafka.connect.transforms.InsertField$Value", "transforms.t.topic.field", "topic")
	v.br.Put(visit(1, "zelda"), visit(2, "zelda"), broken(visit(3, "zelda")), visit(5, "zelda"))
	v.wantNumbers("silver.db", "1,2,5")
	v.call("POST", "/sluice/v1/tables/silver%2Fdb/erase", `{"column":"topic"}`, 202)
	v.until("/sluice/v1/erasures", "is made by the connector a")

	v.eraseWith(`{"column":"user"}`)
	v.br.Put(visit(6, "zelda"), visit(7, "zelda"))
	v.wantNumbers("silver.db", "1,2,5,6,7")
	v.wantNoFileWith("zelda")
}

func TestSeveralValuesWithoutBronzeStayErasedOnAQuietTopic(t *testing.T) {
	v := startVisits(t, "silver.columns.mask", "user", "silver.columns.mask.salt", "salt")
	v.br.Put(visit(1, "zelda"), visit(2, "ann"), visit(3, "yvonne"), visit(4, "xavier"), visit(5, "walter"), visit(7, "bob"))
	v.wantNumbers("silver.db", "1,2,3,4,5,7")

	v.eraseWith(`{"where":{"column":"user","values":["zelda","yvonne","xavier"]}}`)
	v.wantNumbers("silver.db", "2,5,7")
	v.eraseUser("user", "walter", "done")

	for range 2 {
		v.stopSink()
		v.call("PATCH", "/connectors/a/offsets", offsetsOf("0", "0"), 200)
		v.call("PUT", "/connectors/a/resume", "", 202)
		v.until("/connectors/a/offsets", `"kafka_offset":2`)
		v.until("/connectors/a/offsets", `"kafka_offset":4`)
		v.wantNumbers("silver.db", "2,7")
	}

	for _, user := range []string{"zelda", "yvonne", "xavier", "walter"} {
		v.wantNoFileWith(user)
	}
}

func TestColumnThatWasErasedBehindExtractFieldStaysOutOfALaterBronze(t *testing.T) {
	v := startVisits(t, "transforms", "x", "transforms.x.type", "ExtractField$Value", "transforms.x.field", "after",
		"bronze.columns.exclude", "after.pin")
	send := func(n int) {
		row := fmt.Sprintf(`{"n":%d,"pin":"hunter2","user":{"name":"zelda","age":30}}`, n)
		v.br.Put(broker.Rec("db", int32(n%2), "", `{"before":`+row+`,"after":`+row+`}`))
	}

	send(1)
	v.wantNumbers("silver.db", "1")
	v.eraseWith(`{"column":"user.name"}`)
	v.switchBronze("true")
	send(2)
	v.wantNumbers("silver.db", "1,2")
	v.answers("SELECT count(*) AS n FROM bronze.db", `{"n":1}`)
	v.wantNoFileWith("zelda")
	v.wantNoFileWith("hunter2")
}

// switchBronze sets bronze.enabled while the sink is stopped, so that the next record is sure to meet the new value.
func (v *visits) switchBronze(enabled string) {
	v.tb.Helper()
	v.call("PUT", "/connectors/a/stop", "", 204)
	v.until("/connectors/a/status", `"tasks":[]`)
	v.call("PATCH", "/connectors/a/config", object("bronze.enabled", enabled), 200)
	v.call("PUT", "/connectors/a/resume", "", 202)
}

func TestOneOfManyTablesKeepsItsWriterWhenBronzeIsTurnedOff(t *testing.T) {
	v := startVisits(t, "format.append.table.field", "user", "silver.path", "silver/${table}")
	v.switchBronze("true")
	v.br.Put(visit(1, "ann"), visit(2, "bob"))
	v.wantNumbers("silver.ann", "1")
	v.wantNumbers("silver.bob", "2")

	v.switchBronze("false")
	v.br.Put(visit(3, "ann"))
	v.wantNumbers("silver.ann", "1,3")
	for _, table := range []string{"ann", "bob"} {
		if text := v.call("GET", "/sluice/v1/tables/silver%2F"+table, "", 200); strings.Contains(text, "no connector writes") {
			t.Errorf("%s is abandoned: %s", table, text)
		}
	}
}
