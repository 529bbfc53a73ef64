package properties

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
)

// These tests are about combinations whose records or steps no seed draws.

// story is a site whose operator has the sink c.
type story struct {
	*site
	t *testing.T
}

const (
	createSink   = "connector create c topics=shop.orders silver.path=silver/t silver.columns.mask.salt=s "
	createAppend = createSink + "cdc.format=append "
)

func tell(t *testing.T, steps func(story)) {
	port := ports.Free(t)
	synctest.Test(t, func(t *testing.T) { steps(story{newSite(t, port), t}) })
}

// send produces a record, and waits until silver has it.
func (s story) send(value string) {
	must(s.producer.ProduceSync(context.Background(), &kgo.Record{Topic: topics[0], Value: []byte(value)}).FirstErr())
	time.Sleep(auditTime)
}

// run runs a command, waits for its effects, and returns its output. That must match some patterns, except those that begin with !.
func (s story) run(line string, patterns ...string) string {
	s.t.Helper()
	output, err := s.output("sluice " + line)
	if err != nil {
		s.t.Fatal(err)
	}

	for _, want := range patterns {
		pattern, isUnwanted := strings.CutPrefix(want, "!")
		if regexp.MustCompile(pattern).MatchString(output) == isUnwanted {
			s.t.Errorf("`%s` should print %s, and prints:\n%s", line, want, output)
		}
	}

	time.Sleep(auditTime)
	return output
}

func (s story) notices() (all []notice) {
	s.get("/sluice/v1/connectors/c/notices", &all)
	return all
}

func TestHidingThePartitionColumnOfAPeriodIsRefused(t *testing.T) {
	for _, key := range []string{"silver.columns.mask", "silver.columns.exclude", "bronze.columns.exclude"} {
		tell(t, func(s story) {
			routed := featuresOf([]string{"apache", "events", "by-pattern", "by-day", "mask"}).configure()
			routed[key] = "at_day"
			if _, answer := s.request("PUT", "/connectors/routed/config", toJSON(routed)); !strings.Contains(string(answer), "ReplaceField") {
				s.t.Errorf("%s with routes: %s", key, answer)
			}

			create := createAppend + "silver.partition.by=day(at) " + key
			if err := s.command("sluice " + create + "=at_day"); !strings.Contains(fmt.Sprint(err), "ReplaceField") {
				s.t.Fatalf("%s: %v", key, err)
			}

			s.run(create + "=weekday transforms=r transforms.r.type=ReplaceField$Value transforms.r.renames=at_day:weekday")
			s.send(`{"at":"1999-12-31T06:00:00Z","at_day":"Friday"}`)
			s.run("sql -o csv 'SELECT * FROM silver.t WHERE at_day IS NOT NULL'", "1999-12-31", "!Friday")
		})
	}
}

func TestValuesAreReportedAsReadableUntilBronzeLacksThem(t *testing.T) {
	for _, remove := range []string{"table erase silver/t --column user.phone --yes", "connector put c --patch bronze.retention.ms=1000"} {
		tell(t, func(s story) {
			s.run(createAppend)
			s.send(`{"id":1,"note":"n","user":{"age":3,"phone":"555"}}`)
			s.run("connector put c --patch bronze.columns.exclude=user.phone")
			s.run("table rebuild silver/t --yes")
			s.run("table erase silver/t --column note --yes") // This deletes the old versions.
			time.Sleep(2 * time.Minute)
			if open := fmt.Sprint(s.notices()); !strings.Contains(open, "lists user.phone, but bronze keeps") {
				s.t.Errorf("the notices are %s", open)
			}

			s.run(remove)
			if open := fmt.Sprint(s.notices()); strings.Contains(open, "values-readable") {
				s.t.Errorf("after `%s`, the notices are %s", remove, open)
			}
		})
	}
}

func TestACorrectedNameHasHiddenNothing(t *testing.T) {
	tell(t, func(s story) {
		s.run(createAppend + "bronze.enabled=false silver.columns.exclude=pin,note silver.columns.mask=user.phnoe")
		s.send(`{"id":1,"note":"n","user":{"pin":3,"phone":"555"}}`)
		s.run("connector put c --patch silver.columns.exclude=user.pin,note silver.columns.mask=user.phone", "!become readable")
		s.run("table rebuild silver/t --yes", "!phnoe", "!does not undo")
		s.run("connector put c --patch silver.columns.exclude=user.pin", "the stored rows hide note in")
	})
}

func TestFixOfAStructWithASchemaChangesOnlyItsMembers(t *testing.T) {
	const record = `{"schema":{"type":"struct","fields":[{"field":"http","type":"struct","fields":[{"field":"size","type":"int64"},
		{"field":"ip","type":"string"},
		{"field":"status","type":"%[1]s"},{"field":"hops","type":"array","items":{"type":"struct","fields":[{"field":"ms","type":"%[1]s"}]}}]}]},
		"payload":{"http":{"size":1,"ip":"secret","status":%[2]s,"hops":[{"ms":%[2]s}]}}}`

	for _, settings := range []string{"bronze.enabled=true", "bronze.enabled=false", "bronze.enabled=false silver.columns.mask=http.ip"} {
		tell(t, func(s story) {
			s.run(createAppend + settings)
			s.send(fmt.Sprintf(record, "int64", "200"))
			s.send(fmt.Sprintf(record, "string", `"none"`))
			s.run("sql -o csv 'SELECT count(http) FROM silver.t'", `\n1\n`)
			for _, n := range s.notices() {
				if n.Kind == "value-rescued" {
					s.run(strings.TrimPrefix(expect.WithoutAdvice(n.Repair), "sluice "))
				}
			}

			s.run("sql -o csv 'SELECT http.size + 1, http.status, http.hops[1].ms FROM silver.t ORDER BY 2'", "2,200,200\n2,none,none\n")
			s.run("sql -o csv 'SELECT count(DISTINCT http.ip), count(http.ip) FROM silver.t'", `\n1,2\n`)
			s.run("sql -o csv 'SELECT * FROM silver.t'", `!http\.`)
			s.run("connector notices c", "!value-rescued|type-not-applied")
		})
	}
}

func TestARetryPrintsNoVariableOfAPath(t *testing.T) {
	tell(t, func(s story) {
		s.run("connector create c topics=shop.orders cdc.format=append silver.path=silver/c/${table} errors.tolerance=all " +
			"silver.filter=after.n>0")
		s.send(`{"n":"text"}`)
		s.run("connector put c --patch silver.filter=")
		s.run("connector letters c --retry", `silver/c/\*: 1 resolved`)
	})
}

func TestAnApprovalRevealsNoOtherColumnOfTheStoredRows(t *testing.T) {
	tell(t, func(s story) {
		s.run(createSink + "cdc.format=debezium-flat silver.keys=id silver.columns.mask=mail,phone " +
			"columns.new=review columns.approved=shop.orders.id")
		s.send(`{"id":1,"mail":"ada@example.com","phone":"555-0100"}`)
		s.run("connector put c --patch silver.columns.mask=mail columns.approved=shop.orders.id,shop.orders.phone --reveal")
		s.send(`{"id":2,"mail":"bo@example.com","phone":"555-0200","color":"red"}`)

		s.run("connector columns c --approve shop.orders.color")
		s.send(`{"id":3,"mail":"cy@example.com","phone":"555-0300","color":"blue"}`)
		s.run("sql -o csv 'SELECT phone, color FROM silver.t'", "!555-0100", "555-0300,blue")
		s.run("connector notices c", "keeps its stored rows, although columns no longer await review")

		s.run("table rebuild silver/t --yes")
		s.run("sql -o csv 'SELECT phone, color FROM silver.t'", "555-0100", "555-0200,red")
		s.run("connector notices c", "!keeps its stored rows")
	})
}
