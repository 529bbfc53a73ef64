package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// laidOut is the sink shop, which reads the topics clicks and views in one of the four layouts.
type laidOut struct {
	*shop
	// even and odd are the tables of the clicks with such numbers. They are the same if the topic has one table.
	even, odd string
	views     string
}

func TestOperationsInAllLayouts(t *testing.T) {
	t.Parallel()
	const byKind = " format.append.table.field=kind silver.path=kinds/${table}"
	for _, c := range []struct {
		name, settings   string
		even, odd, views string
	}{
		{"one table", "", "silver/clicks", "silver/clicks", "silver/views"},
		{"many tables", byKind, "kinds/k0", "kinds/k1", "kinds/view"},
	} {
		for _, hasBronze := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, bronze %t", c.name, hasBronze), func(t *testing.T) {
				l := &laidOut{shop: newClicks(t), even: c.even, odd: c.odd, views: c.views}
				l.create(fmt.Sprint(c.settings, " bronze.enabled=", hasBronze))
				if hasBronze && c.even != c.odd {
					l.awaitMarks("clicks", c.even, c.odd)
					l.awaitMarks("views", c.views)
				}

				l.validate()
				l.rebuild()
				l.retry()
				l.reset()
				l.erase(hasBronze)
				l.removeTopic()
				l.drop()
			})
		}
	}
}

// awaitClicks waits until the tables have so many clicks with even and with odd numbers.
func (l *laidOut) awaitClicks(even, odd int) {
	l.t.Helper()
	want := map[string]int{l.even: even}
	want[l.odd] += odd
	for table, rows := range want {
		l.until("table list", fmt.Sprintf(`%s +\d+ +%d `, table, rows))
	}
}

// awaitMarks waits until the bronze table of a topic lists some of its many tables. That takes a commit of its own, which follows a
// table's first rows. Until then, a validation cannot name the table that hides a column.
func (l *laidOut) awaitMarks(topic string, tables ...string) {
	l.t.Helper()
	for _, table := range tables {
		proc.Eventually(l.t, time.Minute, "bronze lists "+table, func() (bool, string) {
			var log strings.Builder
			for _, commit := range expect.Must(filepath.Glob(filepath.Join(l.table("bronze/"+topic), "_delta_log", "*.json"))) {
				log.Write(expect.Must(os.ReadFile(commit)))
			}
			return strings.Contains(log.String(), lakeformat.ProgressTable+table), log.String()
		})
	}
}

func (l *laidOut) view() { l.br.Put(broker.Rec("views", 2, "", `{"page":"/","kind":"view"}`)) }

func (l *laidOut) create(settings string) {
	l.br.Topic("views", 3)
	l.view()
	l.click(4, 5)
	l.run(0, "connector create shop topics=clicks,views cdc.format=append commit.interval.ms=50 silver.columns.mask.salt=s "+
		"topic.override.views.silver.columns.mask=page"+settings)

	l.awaitClicks(3, 2)
	l.awaitRows(l.views, 1)
	l.until("connector offsets get shop", `clicks +0 +3\nclicks +1 +2\n`)
	l.until("connector offsets get shop", `views +2 +1\n`)
	l.run(0, "connector columns shop", `clicks +n `, `views +page `)
}

// validate compares new properties with the existing tables, also if the layout changes together with them.
func (l *laidOut) validate() {
	for _, hasBronze := range []bool{true, false} {
		config := l.config("shop")
		config["bronze.enabled"] = fmt.Sprint(hasBronze)
		config["topic.override.clicks.silver.partition.by"] = "kind"
		delete(config, "topic.override.views.silver.columns.mask")

		line := "connector validate"
		for name, value := range config {
			line += " " + name + "=" + value
		}
		l.run(0, line, "until they are rebuilt.*"+l.even, "until they are rebuilt.*"+l.odd, "!until they are rebuilt.*"+l.views,
			"hide page in "+l.views)
	}
}

func (l *laidOut) rebuild() {
	warning := "(also apply to|are rebuilt too:) " + l.odd
	if l.even == l.odd {
		warning = "!also apply|rebuilt too"
	}

	l.run(0, "table rebuild "+l.even+" --yes topic.override.clicks.silver.filter=after.n!=2", warning)
	l.awaitClicks(2, 2)
}

func (l *laidOut) retry() {
	l.halt("stop")
	l.run(0, "connector put shop --patch schema.evolution.add=reject")
	l.br.Put(broker.Rec("clicks", 1, "", `{"n":5,"kind":"k1","late":true}`))
	l.click(6, 7)
	l.run(0, "connector resume shop")
	l.awaitNotice("shop", "dead-letters")
	l.until("connector offsets get shop", `clicks +0 +4\nclicks +1 +3\n`)

	l.run(0, "connector put shop --patch schema.evolution.add=")
	l.run(0, "connector letters shop --retry", "1 resolved")
	l.awaitClicks(3, 3)
}

// reset reads the topics again, which must double no row.
func (l *laidOut) reset() {
	l.halt("stop")
	l.run(0, "connector offsets reset shop")
	l.click(7, 9)

	l.run(0, "connector resume shop")
	l.until("connector offsets get shop", `clicks +0 +5\nclicks +1 +4\n`)
	l.awaitClicks(4, 4)
	l.awaitHealthy("shop")
	l.awaitRows(l.views, 1)
}

func (l *laidOut) erase(hasBronze bool) {
	if hasBronze && l.even != l.odd { // In bronze, the condition would select the records of all tables.
		l.run(1, "table erase "+l.odd+" --where n=3 --yes", "shares a topic with other tables")
		return
	}

	l.run(0, "table erase "+l.odd+" --where n=3 --yes", l.odd+` +silver +1 `)
	l.awaitClicks(4, 3)
}

func (l *laidOut) removeTopic() {
	l.run(1, "table drop "+l.odd+" --yes", "connector shop writes "+l.odd)
	l.run(0, "connector put shop --reveal --patch topics=views topic.override.clicks.silver.filter=")
	l.view()
	l.awaitRows(l.views, 2)

	if l.even == l.odd { // One of many tables is not abandoned, since the other topic may still bring rows for it.
		l.until("table list", l.odd+" .* abandoned")
	}
	l.run(0, "table list", l.even, l.odd, "!"+l.views+" .* abandoned", "!offsets")
}

func (l *laidOut) drop() {
	l.halt("stop")
	l.run(0, "connector delete shop")
	l.run(0, "table drop "+l.odd+" --yes")
	l.run(0, "table list "+l.table(""), l.views, "!"+l.odd)
}
