package silver_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

const migratedPath = "silver/items"

// migrated is the topic of a source with schema.follow, and the silver table that is made of it.
type migrated struct {
	t          *testing.T
	lake       objstore.Bucket
	settings   map[string]string
	encoder    *capture.Encoder
	table      *capture.Table
	commit     uint64
	generation string
	records    []connectors.Record
	reporter   notice.List
	// step is the number of records in a merge. Each merge has a Merger of its own if that has committed.
	step int
}

// eachBatching runs a test with one record in each merge, and with all of them in one (D7).
func eachBatching(t *testing.T, settings map[string]string, test func(*migrated)) {
	for _, step := range []int{1, 100} {
		t.Run(fmt.Sprint(step, " at a time"), func(t *testing.T) {
			dialect := capture.Dialect{
				Connector: "postgresql",
				Fields:    []capture.Field{{Name: "schema", Type: capture.String}, {Name: "table", Type: capture.String}},
			}

			options := &capture.Options{TopicPrefix: "shop", Database: "shop", KeySchemas: true, ValueSchemas: true}
			m := &migrated{
				t:        t,
				lake:     mem.New("lake"),
				encoder:  capture.NewEncoder(options, dialect, 7),
				step:     step,
				settings: map[string]string{"name": "lake", "connector.class": "LakehouseSink", "topics": "items", "lake.url": "mem://lake"},
			}

			maps.Copy(m.settings, settings)
			test(m)
		})
	}
}

func (m *migrated) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// alter gives the table columns such as "id:int32". A * marks those of the key.
func (m *migrated) alter(columns ...string) {
	m.table = &capture.Table{ID: capture.TableID{Schema: "public", Name: "items"}}
	for i, c := range columns {
		c, inKey := strings.CutPrefix(c, "*")
		name, base, _ := strings.Cut(c, ":")
		m.table.Columns = append(m.table.Columns, capture.Column{Name: name, Type: capture.Type{Base: base}})
		if inKey {
			m.table.Key = append(m.table.Key, i)
		}
	}
}

// migrate is alter, and begins a generation.
func (m *migrated) migrate(columns ...string) {
	m.alter(columns...)
	m.generation = logpos.Place{Log: 7, Commit: m.commit + 1}.String()
}

func (m *migrated) origin() capture.Origin {
	m.commit += 10
	return capture.Origin{Micros: 1e15 + int64(m.commit)*1000, Members: []byte(`"schema":"public","table":"items"`)}
}

func (m *migrated) add(messages []capture.Message, err error) {
	m.must(err)
	for _, x := range messages {
		r := connectors.Record{Topic: "items", Offset: int64(len(m.records)), Key: slices.Clone(x.Key), Value: slices.Clone(x.Value)}
		for _, h := range x.Headers {
			r.Headers = append(r.Headers, connectors.Header{Key: h.Key, Value: slices.Clone(h.Value)})
		}
		if m.generation != "" {
			r.Headers = append(r.Headers, connectors.Header{Key: logpos.HeaderGeneration, Value: []byte(m.generation)})
		}
		m.records = append(m.records, r)
	}
}

func capturedRow(values string) *capture.Row {
	row := &capture.Row{}
	for v := range strings.SplitSeq(values, ",") {
		row.Add(append(row.Buf(), v...))
	}
	return row
}

func (m *migrated) insert(values string) {
	origin := m.origin()
	m.add(m.encoder.Change("items",
		&capture.Event{Kind: capture.Insert, Table: m.table, Commit: m.commit, Ordinal: 1, After: capturedRow(values), Origin: origin}))
}

func (m *migrated) copy(all ...string) {
	origin := m.origin()
	for i, values := range all {
		m.add(m.encoder.Copy("items",
			&capture.Copied{Table: m.table, Row: capturedRow(values), Origin: origin, Commit: m.commit, Last: i == len(all)-1, From: m.commit}))
	}
	if len(all) == 0 {
		m.add(m.encoder.Copy("items", &capture.Copied{Table: m.table, Origin: origin, Commit: m.commit}))
	}
	m.add(m.encoder.Describe("items", m.table, origin, m.commit, logpos.Description{Copied: true}, nil))
}

// merge does what a table task does, and returns the conflict at which that would wait.
func (m *migrated) merge() *gather.Conflict {
	m.t.Helper()
	for {
		err := m.run()
		cause, ok := errors.AsType[*silver.MigratedError](err)
		if !ok {
			conflict, ok := errors.AsType[*gather.Conflict](err)
			if !ok {
				m.must(err)
			}
			return conflict
		}

		_, err = admin.BeginRebuild(m.t.Context(), m.lake, migratedPath, &cause.Migration)
		m.must(err)
	}
}

func (m *migrated) run() error {
	ctx := m.t.Context()
	cfg, err := config.Parse(m.settings, config.Defaults{})
	m.must(err)
	chain, err := cfg.Chain()
	m.must(err)
	inner, err := debezium.New(cdc.OptionsOf(cfg))
	m.must(err)
	decoder := smt.Wrap(inner, chain)
	folder, err := admin.Anew(ctx, m.lake, migratedPath)
	m.must(err)
	merger, err := silver.Open(ctx, silver.Options{
		Bucket:      m.lake,
		Path:        migratedPath + "/" + folder,
		Connector:   "lake",
		Config:      cfg,
		DeadLetters: func(_ context.Context, letters []connectors.DeadLetter) error { return errors.New(letters[0].Reason) },
	})

	m.must(err)
	merger.Notify(&m.reporter)

	for chunk := range slices.Chunk(m.records[merger.Progress("bronze")+1:], m.step) {
		batch := silver.Batch{ProgressKey: "bronze", Version: chunk[len(chunk)-1].Offset}
		for i := range chunk {
			batch.Changes, err = decoder.Decode(batch.Changes, &chunk[i])
			m.must(err)
		}
		if _, err := merger.Merge(ctx, []silver.Batch{batch}); err != nil {
			return errors.Join(err, merger.Close(ctx))
		}
	}

	copied := merger.Copy()
	m.must(merger.Close(ctx))
	if copied == mergestate.CopyAbandoned {
		m.must(admin.AbandonMigration(ctx, m.lake, migratedPath))
		m.must(admin.DiscardRebuild(ctx, m.lake, migratedPath))
		return m.run()
	}

	if folder != "" && copied == mergestate.CopyMerged {
		_, err = admin.TakePlace(ctx, m.lake, migratedPath, folder, "lake", slog.New(slog.DiscardHandler))
	}
	return err
}

// expect merges, and compares the table with its columns and key, and its sorted rows.
func (m *migrated) expect(head string, want ...string) {
	m.t.Helper()
	if conflict := m.merge(); conflict != nil {
		m.t.Fatal(conflict)
	}
	m.has(head, want...)
}

func (m *migrated) has(head string, want ...string) {
	m.t.Helper()
	table, err := delta.Open(m.t.Context(), m.lake, migratedPath)
	m.must(err)
	s := table.Cached()
	var columns, got []string
	for _, f := range s.Schema().Fields {
		if !evolve.Reserved(f.Name) || f.Name == lakeformat.ColRescued {
			columns = append(columns, f.Name+":"+f.Type.String())
		}
	}

	for b, err := range rows.Scan(m.t.Context(), s, rows.Options{}) {
		m.must(err)
		for row := range int(b.Record.NumRows()) {
			var values []string
			for i, f := range s.Schema().Fields {
				if !evolve.Reserved(f.Name) {
					values = append(values, string(columnar.AppendJSON(nil, columnar.ValueAt(b.Record.Column(i), f.Type, row))))
				}
			}
			got = append(got, strings.Join(values, ","))
		}
	}

	slices.Sort(got)
	key, _ := s.Property("sluice.keys")
	if diff := cmp.Diff(append([]string{head}, want...), append([]string{strings.Join(append(columns, key), " ")}, got...)); diff != "" {
		m.t.Fatalf("the table differs (-want +got):\n%s", diff)
	}
}

func (m *migrated) rebuild(settings ...string) {
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		m.settings[key] = value
	}
	_, err := admin.BeginRebuild(m.t.Context(), m.lake, migratedPath, nil)
	m.must(err)
}

func (m *migrated) start() {
	m.migrate("*id:int32", "zip:int32")
	m.copy("1,10", "2,20")
	if conflict := m.merge(); conflict != nil {
		m.t.Fatal(conflict)
	}
}

func TestTableIsReplacedWhenTheCopyOfAMigrationIsComplete(t *testing.T) {
	eachBatching(t, nil, func(m *migrated) {
		m.start()
		m.migrate("*id:int32", "*zip:string")
		m.insert(`1,"SW1"`)
		m.expect(`id:integer zip:integer ["id"]`, "1,10", "2,20")
		m.copy(`1,"10"`, `1,"SW1"`)
		m.expect(`id:integer zip:string ["id","zip"]`, `1,"10"`, `1,"SW1"`)

		table, err := delta.Open(m.t.Context(), m.lake, migratedPath)
		m.must(err)
		history, err := table.History(m.t.Context(), 1)
		m.must(err)
		const want = "column zip changed from integer to string; the key changed from (id) to (id, zip)"
		if got := history[0].Info.OperationParameters[admin.ParamSchemaChanges]; !strings.HasSuffix(got, want) {
			m.t.Errorf("the history says %q, want %q", got, want)
		}

		m.insert(`3,"E2"`)
		m.rebuild()
		m.expect(`id:integer zip:string ["id","zip"]`, `1,"10"`, `1,"SW1"`, `3,"E2"`)
	})
}

func TestTableIsNotReplacedBeforeAllPartitionsHaveTheCopy(t *testing.T) {
	eachBatching(t, nil, func(m *migrated) {
		m.start()
		m.migrate("*id:int32")
		end := func(part int) {
			m.add(m.encoder.Describe("items", m.table, m.origin(), m.commit, logpos.Description{Copied: true, Part: part, Parts: 2}, nil))
		}
		end(1)
		end(1)
		m.expect(`id:integer zip:integer ["id"]`, "1,10", "2,20")
		m.insert("1")
		end(0)
		m.expect(`id:integer ["id"]`, "1")
	})
}

func TestTableStaysIfItsSourceIsDroppedDuringAMigration(t *testing.T) {
	eachBatching(t, nil, func(m *migrated) {
		m.start()
		m.insert("3,30")
		m.migrate("*id:int32", "zip:string")
		m.insert(`4,"a"`)
		m.add(m.encoder.Describe("items", &capture.Table{ID: m.table.ID}, m.origin(), m.commit, logpos.Description{Gone: true}, nil))
		m.expect(`id:integer zip:integer ["id"]`, "1,10", "2,20", "3,30")
		m.copy(`5,"b"`) // it was created again
		m.expect(`id:integer zip:string ["id"]`, `5,"b"`)
	})
}

func TestTableMayReturnToAFormerKey(t *testing.T) {
	eachBatching(t, map[string]string{"silver.keys.former": "zip"}, func(m *migrated) {
		m.start()
		m.migrate("id:int32", "*zip:int32")
		m.copy("1,10")
		m.expect(`id:integer zip:integer ["zip"]`, "1,10")
	})
}

func TestOnlyTheLastOfSeveralMigrationsCounts(t *testing.T) {
	eachBatching(t, nil, func(m *migrated) {
		m.start()
		m.migrate("id:int32", "zip:string")
		m.insert(`1,"a"`)
		m.migrate("*code:string", "zip:int16")
		m.insert(`"x",5`)
		m.copy(`"x",5`, `"y",6`)
		m.expect(`code:string zip:short ["code"]`, `"x",5`, `"y",6`)

		m.lake = mem.New("lake") // a table that was deleted is created again
		m.expect(`code:string zip:short ["code"]`, `"x",5`, `"y",6`)
	})
}

func TestRepeatsFromBeforeAMigrationAreIgnored(t *testing.T) {
	eachBatching(t, nil, func(m *migrated) {
		m.start()
		m.generation = ""
		m.insert("3,30")
		repeat := m.records[len(m.records)-1]
		m.migrate("*code:string")
		m.copy(`"x"`)
		repeat.Offset = int64(len(m.records))
		m.records = append(m.records, repeat)
		m.expect(`code:string ["code"]`, `"x"`)
	})
}

func TestEmptyTableHasItsColumnsAndFollowsMigrations(t *testing.T) {
	for _, scd := range []string{"1", "2"} {
		settings := map[string]string{"silver.scd.type": scd, "silver.columns.exclude": "secret", "columns.approved": "*.city"}
		eachBatching(t, settings, func(m *migrated) {
			m.migrate("*id:int32", "zip:int32", "secret:string")
			m.copy()
			m.expect(`id:integer zip:integer ["id"]`)
			m.alter("*id:int32", "zip:int32", "city:string")
			m.add(m.encoder.Describe("items", m.table, m.origin(), m.commit, logpos.Description{}, nil))
			m.expect(`id:integer zip:integer city:string ["id"]`)
			m.migrate("zip:string", "*city:string")
			m.copy()
			m.expect(`zip:string city:string ["city"]`)
		})
	}
}

func TestTableThatKeepsOldRowsFollowsAChangeOfType(t *testing.T) {
	eachBatching(t, map[string]string{"silver.delete.mode": "soft"}, func(m *migrated) {
		m.start()
		m.migrate("*id:int32", "zip:string")
		m.copy(`1,"SW1"`)
		m.expect(`id:integer zip:string ["id"]`, `1,"SW1"`, `2,"20"`)
	})
}

func TestTableThatKeepsOldRowsWaitsAtAMigration(t *testing.T) {
	eachBatching(t, map[string]string{"silver.scd.type": "2"}, func(m *migrated) {
		m.start()
		m.migrate("*id:int32", "*zip:int32")
		m.copy("1,10", "1,11", "2,20")
		conflict := m.merge()
		if conflict == nil || !strings.Contains(conflict.Repair, "silver.keys=id,zip") {
			m.t.Fatalf("the conflict is %v", conflict)
		}

		m.has(`id:integer zip:integer ["id"]`, "1,10", "2,20")
		m.rebuild("silver.keys=id,zip", "silver.keys.former=id")
		if conflict := m.merge(); conflict != nil {
			m.t.Fatal(conflict)
		}
	})
}

func TestHistoryKeepsItsVersionsAndADroppedColumn(t *testing.T) {
	eachBatching(t, map[string]string{"silver.scd.type": "2"}, func(m *migrated) {
		m.start()
		m.migrate("*id:int64")
		m.copy("1")
		m.expect(`id:long zip:integer ["id"]`, "1,10", "2,20")
	})
}

func TestConfiguredKeysAndTypesOutlastAMigration(t *testing.T) {
	eachBatching(t, map[string]string{"silver.keys": "zip", "silver.columns.types": "id:string"}, func(m *migrated) {
		m.start()
		m.migrate("*id:int64", "zip:string")
		m.copy(`1,"a"`)
		m.expect(`id:string zip:string ["zip"]`, `"1","a"`)
		m.migrate("*id:int64")
		m.copy("1")
		if conflict := m.merge(); conflict == nil || !strings.Contains(conflict.Text, "silver.keys") {
			m.t.Fatalf("the conflict is %v", conflict)
		}
		m.has(`id:string zip:string ["zip"]`, `"1","a"`)
	})
}

// expectHeld expects that the table goes on, and that its notice has a command.
func (m *migrated) expectHeld(command string) {
	m.t.Helper()
	conflict := m.merge()
	if conflict == nil { // a table that has replaced another reports its notices with its next merge
		m.add(m.encoder.Describe("items", m.table, m.origin(), m.commit, logpos.Description{}, nil))
		conflict = m.merge()
	}
	if notices := fmt.Sprint(m.reporter.All()); conflict != nil || !strings.Contains(notices, command) {
		m.t.Fatalf("the conflict is %v, and the notices are %s", conflict, notices)
	}
}

// hideZipAndPostcode expects that the table holds postcode with the advice to exclude both names, and follows that.
func (m *migrated) hideZipAndPostcode() {
	m.t.Helper()
	const setting = "silver.columns.exclude=zip,postcode"
	m.expectHeld(setting)
	m.rebuild(setting)
}

func TestRenamingAHiddenColumnDoesNotShowItsValues(t *testing.T) {
	eachBatching(t, map[string]string{"silver.columns.exclude": "zip"}, func(m *migrated) {
		m.start()
		m.migrate("*id:int64", "postcode:int32")
		m.copy("1,10")
		m.hideZipAndPostcode()
		m.expect(`id:long ["id"]`, "1")
	})
}

func TestTheOldNameOfAHiddenColumnMayStayInTheList(t *testing.T) {
	eachBatching(t, map[string]string{"silver.columns.exclude": "zip,postcode", "columns.approved": "*.b"}, func(m *migrated) {
		m.migrate("*id:int32", "postcode:int32", "a:int32")
		m.copy("1,10,5")
		m.expect(`id:integer a:integer ["id"]`, "1,5")
		m.migrate("*id:int32", "postcode:int32", "b:int32")
		m.copy("1,10,6")
		m.expect(`id:integer b:integer ["id"]`, "1,6")
	})
}

func TestTableThatIsNotReplacedHoldsARenamedHiddenColumn(t *testing.T) {
	for _, setting := range []string{"silver.scd.type=2", "silver.delete.mode=soft", "schema.evolution.widen=ignore"} {
		key, value, _ := strings.Cut(setting, "=")
		eachBatching(t, map[string]string{key: value, "silver.columns.exclude": "zip", "columns.approved": "*.a"}, func(m *migrated) {
			m.start()
			m.migrate("*id:int32", "postcode:int32")
			m.copy("1,10", "2,20")
			m.hideZipAndPostcode()
			m.expect(`id:integer ["id"]`, "1", "2")
			m.alter("*id:int32", "postcode:int32", "a:int32")
			m.insert("3,30,5")
			m.expect(`id:integer a:integer ["id"]`, "1,null", "2,null", "3,5")
			m.rebuild()
			m.expect(`id:integer a:integer ["id"]`, "1,null", "2,null", "3,5")
		})
	}
}

func TestAColumnThatWasTakenForAHiddenOneCanBeShownAfterwards(t *testing.T) {
	for _, mode := range []string{"hard", "soft"} {
		eachBatching(t, map[string]string{"silver.delete.mode": mode, "silver.columns.exclude": "zip"}, func(m *migrated) {
			m.start()
			m.migrate("*id:int32", "postcode:int32")
			m.copy("1,10", "2,20")
			m.hideZipAndPostcode()
			m.expect(`id:integer ["id"]`, "1", "2")
			m.rebuild("silver.columns.exclude=zip")
			m.expect(`id:integer postcode:integer ["id"]`, "1,10", "2,20")
		})
	}
}

func TestAColumnThatIsShownAfterTheAdvisedRebuildRaisesNoNotice(t *testing.T) {
	settings := map[string]string{"silver.scd.type": "2", "silver.columns.mask": "zip", "silver.columns.mask.salt": "pepper"}
	eachBatching(t, settings, func(m *migrated) {
		m.start()
		m.migrate("*id:int32", "color:int32")
		m.copy("1,7", "2,7")
		m.expectHeld("--mask color")

		for _, mask := range []string{"zip,color", "zip"} {
			m.rebuild("silver.columns.mask=" + mask)
			conflict := m.merge()
			m.insert("3,7")
			if conflict != nil || m.merge() != nil || m.reporter.Keys("mask-lost") != nil {
				m.t.Fatalf("with the mask %s, the conflict is %v, and the notices are %v", mask, conflict, m.reporter.All())
			}
		}
	})
}

func TestAHiddenColumnStaysOutIfItsRenameIsAbandoned(t *testing.T) {
	eachBatching(t, map[string]string{"silver.columns.exclude": "zip"}, func(m *migrated) {
		m.start()
		m.insert("3,30")
		m.migrate("*id:int32", "postcode:int32")
		m.insert("4,40")
		m.add(m.encoder.Describe("items", &capture.Table{ID: m.table.ID}, m.origin(), m.commit, logpos.Description{Gone: true}, nil))
		m.expect(`id:integer ["id"]`, "1", "2", "3")
	})
}

func TestMigrationsKeepTheirStoredForms(t *testing.T) {
	lake := mem.New("lake")
	order := `{"version":1,"folder":"anew-12345678","migration":{"topic":"items","since":"7-21-0"}}`
	if err := lake.Put(t.Context(), migratedPath+"/_sluice/anew.json", []byte(order)); err != nil {
		t.Fatal(err)
	}

	cause, err := admin.MigrationOf(t.Context(), lake, migratedPath)
	if diff := cmp.Diff(&admin.Migration{Topic: "items", Since: "7-21-0"}, cause); err != nil || diff != "" {
		t.Errorf("the cause of the rebuild: %v %s", err, diff)
	}
	if err := admin.AbandonMigration(t.Context(), lake, migratedPath); err != nil {
		t.Fatal(err)
	}

	gone, err := lake.Get(t.Context(), migratedPath+"/_sluice/gone.json")
	if err != nil || string(gone) != `{"version":1,"topic":"items","since":"7-21-0"}` {
		t.Errorf("the abandoned migration is stored as %s, %v", gone, err)
	}
	if abandoned, err := admin.AbandonedMigration(t.Context(), lake, migratedPath); err != nil || abandoned != *cause {
		t.Errorf("the abandoned migration is read as %+v, %v", abandoned, err)
	}

	findings := mergestate.Findings{{Kind: "generation", Subject: "items", Text: "7-21-0", Values: []string{"awaited", "1"}}}
	want := mergestate.Generation{Topic: "items", Since: logpos.Place{Log: 7, Commit: 21}, Copy: mergestate.CopyAwaited, Parts: []string{"1"}}
	if diff := cmp.Diff(want, findings.Generation("items")); diff != "" {
		t.Errorf("the generation differs (-want +got):\n%s", diff)
	}
}
