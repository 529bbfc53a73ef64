package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

const (
	appendsClicks = " topics=clicks cdc.format=append commit.interval.ms=50"
	withoutBronze = appendsClicks + " bronze.enabled=false"
)

// newClicks returns a node whose broker has the topic clicks, with the events 0 to 3.
func newClicks(t *testing.T) *shop {
	t.Parallel()
	s := newShop(t)
	s.br.Topic("clicks", 2)
	s.click(0, 4)
	return s
}

// click sends the events with the numbers from first to before end.
func (s *shop) click(first, end int) {
	for n := first; n < end; n++ {
		s.br.Put(broker.Rec("clicks", int32(n%2), "", fmt.Sprintf(`{"n":%d,"kind":"k%d"}`, n, n%2)))
	}
}

func TestValidateSuggestsDoingWithoutBronze(t *testing.T) {
	s := newClicks(t)
	const suggestion = "suggestion: with bronze.enabled=false"
	const iceberg = "connector.class=org.apache.iceberg.connect.IcebergSinkConnector topics=clicks iceberg.tables=db.clicks " +
		"iceberg.catalog.type=rest iceberg.catalog.uri="

	catalog := iceberg + s.url + "/iceberg"
	for settings, want := range map[string]string{
		appendsClicks:                          suggestion,
		appendsClicks + " silver.keys=n":       "!" + suggestion,
		appendsClicks + " bronze.enabled=true": "!" + suggestion,
		withoutBronze:                          "!" + suggestion,
		"topics=clicks":                        "!" + suggestion,
		catalog:                                suggestion,
		catalog + " iceberg.tables.default-id-columns=n": "!" + suggestion,
	} {
		s.run(0, "connector validate "+settings, want)
	}
}

func TestDeadLettersWithoutBronzeAreRetriedOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ table, settings, patch string }{
		"one table":     {table: "silver/clicks"},
		"a new table":   {table: "kinds/k2", settings: " format.append.table.field=kind silver.path=kinds/${table}"},
		"switched back": {table: "silver/clicks", patch: " bronze.enabled=true"},
	} {
		t.Run(name, func(t *testing.T) {
			table := c.table
			s := newClicks(t)
			lines := broker.Rec("clicks", 0, "ann", `{"n":4,"kind":"k2"}`+"\n"+`{"n":5,"kind":"k2"}`)
			lines.Headers = []kgo.RecordHeader{{Key: "trace", Value: []byte("t-1")}}
			s.br.Put(lines, broker.Rec("clicks", 1, "", `{"n":`))
			s.run(0, "connector create clicks format.append.metadata=key,header.trace"+withoutBronze+c.settings)
			s.until("connector offsets get clicks", `clicks +0 +3\nclicks +1 +3\n`)
			s.run(3, "connector letters clicks --retry", "0 resolved", "2 refused again")

			s.run(0, "connector put clicks --patch format.append.split=lines"+c.patch)
			s.run(3, "connector letters clicks --retry", "1 resolved", "1 refused again")
			s.run(3, "connector letters clicks --retry", "0 resolved", "1 refused again")
			s.run(0, "connector letters clicks --dismiss")
			s.awaitHealthy("clicks")
			s.run(0, "table list", table)

			s.br.Put(broker.Rec("clicks", 0, "", `{"n":6,"kind":"k2"}`))
			s.until("table cat "+table+" --columns n", `\b6\n`)
			s.awaitHealthy("clicks") // Until a restarted task has reported, a query also prints a warning.
			query := `SELECT n, _kafka_key AS k, _kafka_header_trace AS h FROM "` + filepath.Dir(table) + `".` + filepath.Base(table) +
				` WHERE n IN (4, 5) ORDER BY n`
			if got, want := s.page([]string{"sluice", "sql", "-o", "csv", query}), "n,k,h\n4,ann,t-1\n5,ann,t-1\n"; got != want {
				t.Errorf("the table has\n%s\nwant\n%s", got, want)
			}
		})
	}
}

func TestTableWithoutBronzeIsVerified(t *testing.T) {
	s := newClicks(t)
	s.br.Put(broker.Rec("clicks", 0, "", `{"n":`), &kgo.Record{Topic: "clicks", Partition: 1, Key: []byte("tombstone")})
	s.click(4, 6)
	s.run(0, "connector create clicks"+withoutBronze)
	s.run(0, "connector create some silver.path=silver/some silver.filter=after.n!=2"+withoutBronze)
	s.awaitRows("silver/clicks", 6)
	s.awaitRows("silver/some", 5)

	kafka := " --kafka " + s.br.Servers()
	s.run(0, "table verify clicks"+kafka, `clicks +0 +4 +3 +0 +every offset once; dead letters: 1`, `clicks +1 +4 +3 +1 +every record once`)
	s.run(0, "table verify some"+kafka, "1 records have no row, which silver.filter may explain")
	s.run(1, "table why clicks --key n=1", "no bronze table")

	s.br.Topic("taps", 3)
	for _, value := range []string{`{"n":`, `{"n":1}`, `{"n":`} {
		s.br.Put(broker.Rec("taps", 2, "", value))
	}
	s.run(0, "connector create both topics=clicks,taps silver.path=silver/both cdc.format=append commit.interval.ms=50 bronze.enabled=false")
	s.awaitRows("silver/both", 7)
	s.until("connector offsets get both", `taps +2 +3\n`)
	s.run(0, "table verify both"+kafka, `clicks +0 .*dead letters: 1`, `taps +2 +3 +1 +0 .*dead letters: 2`)

	s.click(6, 8)
	s.awaitRows("silver/clicks", 8)
	s.run(0, "connector stop clicks")
	s.until("connector status clicks", "STOPPED")
	snapshot := s.snapshot(s.table("silver/clicks"))
	loss := snapshot.Table().NewCommit(snapshot)
	for file := range snapshot.Files() {
		loss.Remove(file)
	}

	if out := loss.Do(t.Context()); out.Err != nil {
		t.Fatal(out.Err)
	}
	s.run(3, "table verify clicks"+kafka, "RECORDS ARE LOST")
}

func TestOneOfManyTablesWithoutBronzeIsVerified(t *testing.T) {
	s := newClicks(t)
	var records []*kgo.Record
	for n := range 900 {
		records = append(records, broker.Rec("clicks", 0, "", fmt.Sprintf(`{"kind":"k%d"}`, n%3)))
	}

	s.br.Put(records...)
	s.run(0, "connector create clicks format.append.table.field=kind silver.path=kinds/${table}"+withoutBronze)
	s.awaitRows("kinds/k0", 302)
	s.run(0, "table verify kinds/k0 --kafka "+s.br.Servers(), `clicks +0 .*600 records have no row, which the routing`)
}

func TestTablesWithoutBronzeContinueFromABackup(t *testing.T) {
	s := newClicks(t)
	sinks := []string{"one" + withoutBronze, "many format.append.table.field=kind silver.path=kinds/${table}" + withoutBronze}
	for _, sink := range sinks {
		s.run(0, "connector create "+sink)
	}

	s.awaitRows("silver/clicks", 4)
	s.awaitRows("kinds/k0", 2)
	s.awaitRows("kinds/k1", 2)
	s.until("table list", "(?s)kinds/k0.*kinds/k1") // The offsets table lists them only after they have their rows.
	for _, list := range []string{"table list", "table list " + s.table("")} {
		s.run(0, list, "silver/clicks", "kinds/k0", "kinds/k1", "!bronze", "!offsets")
	}

	restored := &shop{br: s.br}
	backup := filepath.Join(s.dir, "backup")
	s.run(0, "backup "+s.table("")+" "+backup, "!offsets")
	s.click(4, 6)
	s.awaitRows("silver/clicks", 6)
	s.run(0, "backup "+s.table("")+" "+backup, `silver/clicks +\d+ +6`)
	s.click(6, 8)

	// The new cluster starts with the connectors of the backup, or else with the same ones.
	restored.operator, _ = newOperator(t, "lake.url", "file://"+backup, "kafka.bootstrap.servers", s.br.Servers())
	if err := os.Symlink(backup, restored.table("")); err != nil {
		t.Fatal(err)
	}

	for _, sink := range sinks {
		restored.run(0, "connector put "+sink)
	}
	for table, rows := range map[string]int{"silver/clicks": 8, "kinds/k0": 4, "kinds/k1": 4} {
		restored.awaitRows(table, rows)
		restored.run(0, "table verify "+table)
	}
}

func TestTableWithoutBronzeIsErasedByItsShortName(t *testing.T) {
	s := newClicks(t)
	s.run(0, "connector create clicks"+withoutBronze)
	s.awaitRows("silver/clicks", 4)
	s.run(0, "table erase clicks --where kind=k1 --yes", `silver/clicks +silver +2 `)
}

func TestTimeWithoutBronzeIsNoLoss(t *testing.T) {
	s := newClicks(t)
	s.run(0, "connector create clicks"+appendsClicks)
	s.awaitRows("silver/clicks", 4)
	for i, enabled := range []string{"false", "true"} {
		s.run(0, "connector put clicks --patch bronze.enabled="+enabled)
		s.awaitRows("silver/clicks/_sluice/offsets/clicks", 0)
		s.click(4+2*i, 6+2*i)
		s.awaitRows("silver/clicks", 6+2*i)
	}

	s.run(0, "table verify bronze/clicks --kafka "+s.br.Servers(), "!LOST")
	s.run(0, "table verify silver/clicks --kafka "+s.br.Servers(), `clicks +0 +4 +4 +0 +every offset once`)
}

func TestFormerBronzeAndTableWithoutItAreDropped(t *testing.T) {
	s := newClicks(t)
	s.run(0, "connector create clicks"+appendsClicks)
	s.awaitRows("silver/clicks", 4)
	s.run(0, "connector stop clicks")
	s.until("connector status clicks", "STOPPED")
	s.run(0, "connector put clicks --patch bronze.enabled=false")
	s.run(1, "table drop bronze/clicks --yes", "still needs bronze/clicks")

	s.run(0, "connector resume clicks")
	s.click(4, 6)
	s.awaitRows("silver/clicks", 6)
	s.run(0, "table list", `bronze/clicks +\d+ +4 .*abandoned`, "bronze.enabled=false.*sluice table drop bronze/clicks")
	s.run(0, "table verify clicks", "clicks is silver/clicks")
	s.awaitHealthy("clicks")

	s.run(0, "table drop bronze/clicks --yes")
	s.run(0, "table list", "silver/clicks", "!bronze")
	s.click(6, 8)
	s.awaitRows("silver/clicks", 8)
	s.run(0, "connector restart clicks --tasks")
	s.click(8, 10)
	s.awaitRows("silver/clicks", 10)
	s.awaitHealthy("clicks")
	s.run(0, "table verify clicks", `clicks +0 +5 +5 +0 +every offset once`)
	s.until("status", "health +ok") // The node may still have to replace what it has observed during the stop.
	s.run(0, "status", "!attention")
	s.run(0, "table cat clicks", "k1")

	// Nothing of a dropped table remains, so a new connector reads the topic from its beginning.
	s.run(1, "table drop silver/clicks --yes", "connector clicks writes silver/clicks")
	s.run(0, "connector delete clicks")
	s.run(0, "table drop silver/clicks --yes", "!kept")
	s.run(0, "connector create clicks"+withoutBronze)
	s.awaitRows("silver/clicks", 10)
}

// The fixes are all printed before the first one runs.
func TestFixesOfTypesKeepEachOther(t *testing.T) {
	s := newClicks(t)
	send := func(ref, at string) {
		for _, kind := range []string{"buy", "view"} {
			s.br.Put(broker.Rec("clicks", 0, "", fmt.Sprintf(`{"kind":%q,"ref":%s,"at":%q}`, kind, ref, at)))
		}
	}

	send("1", "2026-03-14T09:26:53Z")
	s.run(0, "connector create clicks format.append.table.field=kind silver.path=kinds/${table} silver.columns.types=at:timestamp"+
		withoutBronze)
	s.awaitRows("kinds/view", 1)
	send(`"r-2"`, "yesterday")

	var fixes []string
	for _, column := range []string{"buy/ref", "buy/at", "view/ref"} {
		fix := `sluice table rebuild \S+ --connector clicks --yes \S+types=\.\.\.,` + column + `:string`
		s.until("connector notices clicks", fix+`\n`)
		fixes = append(fixes, regexp.MustCompile(fix).FindString(s.run(0, "connector notices clicks")))
	}
	for _, fix := range append(fixes, fixes[2]) { // repeating the last fix changes nothing
		s.follow(fix)
	}

	const key = "topic.override.clicks.silver.columns.types"
	if got, want := s.config("clicks")[key], "at:timestamp,buy/ref:string,buy/at:string,view/ref:string"; got != want {
		t.Errorf("the declared types are %s, want %s", got, want)
	}
	s.run(0, "table cat kinds/buy --columns ref,at", `r-2 +yesterday`)
	s.run(0, "table cat kinds/view --columns ref", "r-2")

	s.run(0, "table rebuild kinds/view --yes "+key+"=view/ref:string")
	if got := s.config("clicks")[key]; got != "view/ref:string" {
		t.Errorf("a plain list has not replaced the declared types: %s", got)
	}
}

// The offsets table is still there from the first time without bronze, but it is out of date.
func TestBronzeThatIsLeftASecondTimeIsStillNeeded(t *testing.T) {
	s := newClicks(t)
	s.run(0, "connector create clicks"+withoutBronze)
	s.awaitRows("silver/clicks", 4)
	s.run(0, "connector stop clicks")
	s.until("connector status clicks", "STOPPED")

	s.run(0, "connector put clicks --patch bronze.enabled=true")
	s.run(0, "connector resume clicks")
	s.click(4, 6)
	s.awaitRows("silver/clicks", 6)

	s.run(0, "connector stop clicks")
	s.until("connector status clicks", "STOPPED")
	s.run(0, "connector put clicks --patch bronze.enabled=false")
	s.run(1, "table drop bronze/clicks --yes", "still needs bronze/clicks")
}

func TestATableWithoutBronzeIsFoundInItsLakeButItsRowsHaveNoHistory(t *testing.T) {
	t.Parallel()

	lake := t.TempDir()
	s, target := tableWithProgress(t, lake, "silver/t", nil), filepath.Join(lake, "silver/t")
	expect.NoError(t, bucketAt(t, lake).Put(t.Context(), lakeformat.Clusters+"record", nil))

	path, id, err := inLake(t.Context(), target)
	expect.Equal(t, []any{path, id, err}, []any{"silver/t", s.Metadata.ID, nil})
	wantParts(t, newScriptedNode(nil).run(t, exitFailure, "table why --key id=1 "+target), "each row is one event")
}
