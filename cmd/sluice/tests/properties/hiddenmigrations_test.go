package properties

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/cmd/sluice/tests/simulated"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
)

// The law of hidden values under migrations of the source: no planted value reaches silver or gold, whatever the notices say. The table
// goes on, and an approval fills in a harmless column.

// migrations has the columns of the source table after each step. Those with a * have the planted values. It begins with *mail.
var migrations = map[string][]string{
	"copy":             {"*mail *contact"},
	"rename":           {"*contact"},
	"add, fill, drop":  {"*mail contact", "*mail *contact", "*contact"},
	"drop, add":        {"", "*contact"},
	"reuse the name":   {"mail *old_mail"},
	"copy, and rename": {"*mail *contact", "*mail *address"},
	"two copies":       {"*mail *contact", "*contact", "*contact *backup"},
}

// migratedPlanting is a planting whose source migrates.
type migratedPlanting struct {
	planting
	migration string
	// between is what happens after each step: "restart", "rebuild" or nothing. With "backlog", the sink is created after the last one.
	between string
}

var keptMigrations = []migratedPlanting{
	{planting{format: "debezium", hiding: "mask"}, "copy", ""},
	{planting{format: "debezium", hiding: "drop-field", table: "history"}, "add, fill, drop", "rebuild"},
	{planting{format: "avro", hiding: "exclude"}, "two copies", "restart"},
	{planting{format: "iceberg", hiding: "mask-field"}, "copy", "backlog"},
	{planting{format: "debezium", hiding: "bronze", table: "feed"}, "drop, add", ""},
}

func drawMigration(seed uint64) migratedPlanting {
	random := rand.New(rand.NewPCG(seed, 1))
	one := func(choices ...string) string { return choices[random.IntN(len(choices))] }

	p := planting{
		format: one("debezium", "debezium", "avro", "iceberg"),
		table:  one("", "history", "soft", "feed", "own-keys"),
		hiding: one("mask", "mask", "exclude", "include", "bronze", "mask-field", "drop-field", "keep-fields"),
	}
	if p.format == "iceberg" {
		p.table = one("", "feed")
	}
	return migratedPlanting{p, one(slices.Sorted(maps.Keys(migrations))...), one("", "restart", "rebuild", "backlog")}
}

func TestAMigrationRevealsNoHiddenValue(t *testing.T) {
	port := ports.Free(t)
	play := func(name string, m migratedPlanting) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if err := m.check(&sink{run: &run{site: newSite(t, port)}, name: "c"}); err != nil {
					t.Errorf("%+v: %v", m, err)
				}
			})
		})
	}

	for i, m := range keptMigrations {
		play("kept "+strconv.Itoa(i), m)
	}
	for _, seed := range simulated.Seeds(t, 8) {
		play(strconv.FormatUint(seed, 10), drawMigration(seed))
	}
}

func TestTheFixForARenamedColumnWorksBesideAMask(t *testing.T) {
	port := ports.Free(t)
	synctest.Test(t, func(t *testing.T) {
		m := migratedPlanting{planting: planting{format: "debezium", hiding: "mask"}}
		s := &sink{run: &run{site: newSite(t, port)}, name: "c"}
		config := m.configure(true)
		config["columns.new"] = "allow"

		m.insert(s.site, 1, "*mail level")
		must(s.configureAs(config))
		m.insert(s.site, 2, "*mail rank")
		time.Sleep(auditTime)

		notices := expect.Must(m.observe(s)).notices
		i := slices.IndexFunc(notices, func(n notice) bool { return n.Kind == "column-renamed" })
		if i < 0 {
			t.Fatalf("the notices are %+v", notices)
		}

		s.isRemote = true
		expect.Nil(t, s.runAll(notices[i].commands()), "the error of the fix")
		time.Sleep(slowestPoll)
		expect.Equal(t, expect.Must(m.observe(s)).Health, "ok")
		expect.Equal(t, m.holder(s.lake, "silver/"), "")
	})
}

// insert produces the row with an ID, which has some columns besides id and plan.
func (m migratedPlanting) insert(s *site, id int, columns string) {
	image := object{"id": id, "plan": "basic"}
	for column := range strings.FieldsSeq(columns) {
		name, isPlanted := strings.CutPrefix(column, "*")
		image[name] = "harmless"
		if isPlanted {
			image[name] = plantedValue(id)
		}
	}

	origin := object{
		"connector": "postgresql",
		"name":      "shop",
		"db":        "shop",
		"schema":    "db",
		"table":     "users",
		"lsn":       id,
		"ts_ms":     time.Now().UnixMilli(),
	}

	value := toJSON(object{"before": nil, "after": image, "op": "c", "source": origin})
	if m.format == "avro" {
		value = registry.encode(image, image)
	}

	record := &kgo.Record{Topic: topics[0], Partition: int32(id) % partitions[0], Key: toJSON(object{"id": id}), Value: value}
	if m.between == "backlog" { // A table approves the first record that it gets, which otherwise may be from after the migration.
		record.Partition = 0
	}
	must(s.producer.ProduceSync(context.Background(), record).FirstErr())
	time.Sleep(mergeTime)
}

// check returns how a migration breaks the law, or nil.
func (m migratedPlanting) check(s *sink) error {
	steps := append([]string{"*mail"}, migrations[m.migration]...)
	steps = append(steps, steps[len(steps)-1]+" level")

	for i, columns := range steps {
		m.insert(s.site, i+1, columns)
		if err := m.afterStep(s, i == 0, i == len(steps)-1); err != nil {
			return err
		}
	}

	time.Sleep(auditTime)
	if rows, _ := s.lake.read(plantedTable); len(rows) != len(steps) {
		return fmt.Errorf("the table has the rows %v", rows)
	}

	if err := s.command("sluice connector columns c --approve *.level"); err != nil {
		return err
	}
	time.Sleep(slowestPoll)

	rows, _ := s.lake.read(plantedTable)
	isIncluded := m.hiding != "include" && m.hiding != "keep-fields"
	if isIncluded && !slices.ContainsFunc(rows, func(row object) bool { return row["level"] == "harmless" }) {
		return fmt.Errorf("after the approval, the table has the rows %v", rows)
	}
	if holder := m.holder(s.lake, "silver/", "gold/"); holder != "" {
		return fmt.Errorf("%s has a value or its hash", holder)
	}

	_, err := m.observe(s)
	return err
}

func (m migratedPlanting) afterStep(s *sink, isFirst, isLast bool) error {
	switch {
	case (m.between == "backlog" && isLast) || (m.between != "backlog" && isFirst):
		if err := s.configureAs(m.configure(true)); err != nil {
			return err
		}
		return s.command(fmt.Sprintf(`sluice connector create g connector.class=LakehouseGold 'gold.query=SELECT * FROM "%s"'`, plantedTable))
	case m.between == "restart":
		s.stopNode()
		s.startNode()
	case m.between == "rebuild":
		return s.command("sluice table rebuild " + plantedTable + " --yes")
	}

	return nil
}
