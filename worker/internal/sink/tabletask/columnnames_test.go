package tabletask

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/worker/internal/sink/sinktask"
	"sluice.io/sluice/worker/internal/taskkit/packed"
)

// checkNames runs the check of a task whose topic has one row, or is quiet if that is "{}".
func checkNames(t *testing.T, cfg *config.Sink, lake store.Bucket, board notice.Board, topic, table, row string) {
	t.Helper()
	runner := &sinktask.Runner{Options: sinktask.Options{Formats: formats.Default()}}
	run := &tableRun{env: &sinktask.TaskRun{Runner: runner, Log: slog.New(slog.DiscardHandler)}, cfg: cfg, lake: lake}
	run.env.Task.ID.Table = table
	names, err := run.columnNames()
	if err != nil {
		t.Fatal(err)
	}

	names.board = board
	names.resume()
	dec, err := run.env.Decoder(cfg)
	if err != nil {
		t.Fatal(err)
	}

	changes, err := dec.Decode(nil, &connectors.Record{
		Topic: topic,
		Key:   []byte(`{"id":1}`),
		Value: cdctest.Event{After: row, LSN: 1}.Bytes(),
	})
	if err != nil {
		t.Fatal(err)
	}
	if row != "{}" {
		names.inspect(t.Context(), batchesOf("", 0, packed.Of(changes)))
	}

	for _, x := range names.open {
		x.due = time.Time{} // the other tables have had their time
		x.graceEnds = time.Time{}
	}
	names.report(t.Context())
}

// A name that no table of the connector has is a notice. It ends when any task finds the column, and stays away after that.
func TestNamesThatMatchNoColumn(t *testing.T) {
	t.Parallel()
	c := connector("c", "name", "c", "topics", "a,b", "silver.columns.mask", "CARD,emial", "silver.columns.mask.salt", "s",
		"silver.columns.exclude", "phone", "transforms", "slim", "transforms.slim.type", "ReplaceField$Value",
		"transforms.slim.exclude", "NOTE,secret")
	cfg, err := config.Parse(c.Config, config.Defaults{})
	if err != nil {
		t.Fatal(err)
	}

	lake, board := mem.New("lake"), &notice.List{}
	task := func(table, row string) { checkNames(t, cfg, lake, board, "a", table, row) }
	want := func(subjects string) {
		t.Helper()
		var got []string
		for _, n := range board.All() {
			got = append(got, n.Subject)
		}
		if strings.Join(got, " ") != subjects {
			t.Fatalf("notices %v, want %s", board.All(), subjects)
		}
	}

	task("silver/a", `{"id":1,"card":"x","note":"y"}`)
	if n := board.All()[1]; strings.Count("\n"+n.Repair, "\n#") != strings.Count(n.Repair, "\n")+1 {
		t.Errorf("a repair with a placeholder can be run: %s", n.Repair)
	}

	task("silver/b", `{"id":1,"email":"z"}`)
	task("silver/a", `{"id":1,"card":"x","note":"y"}`)
	want("silver.columns.exclude=phone silver.columns.mask=emial transforms.slim.exclude=secret")
	if n := board.All()[1]; n.Repair != "sluice connector put c --patch silver.columns.mask=CARD,email\n"+
		"sluice table rebuild mem://lake/silver/b --connector c --yes" ||
		!strings.Contains(n.Text, "nothing is masked") {
		t.Errorf("%+v", n)
	}

	task("silver/c", `{"id":1,"PHONE":"x","Secret":"y"}`)
	want("silver.columns.mask=emial")
	task("silver/c", `{"id":1}`)
	want("silver.columns.mask=emial")

	for _, step := range [][2]string{{"emial", "silver.columns.mask=emial"}, {"email", ""}} {
		c.Config["silver.columns.mask"] = step[0]
		cfg, err = config.Parse(c.Config, config.Defaults{})
		if err != nil {
			t.Fatal(err)
		}

		task("silver/a", "{}")
		want(step[1])
		if step[1] != "" && !strings.Contains(board.All()[0].Repair, "mask=email\n") {
			t.Errorf("the repair undoes the new configuration: %s", board.All()[0].Repair)
		}
	}
}

// The advice after a renamed column gives one table the connector's list with a further name.
func TestAnOverrideMayRepeatTheNamesOfOtherTables(t *testing.T) {
	t.Parallel()
	c := connector("c", "name", "c", "topics", "a,b", "silver.columns.exclude", "email,card",
		"topic.override.a.silver.columns.exclude", "email,card,mail,phnoe")
	cfg, err := config.Parse(c.Config, config.Defaults{})
	if err != nil {
		t.Fatal(err)
	}

	lake, board := mem.New("lake"), &notice.List{}
	checkNames(t, cfg.ForTopics("a"), lake, board, "a", "silver/a", `{"id":1,"email":"x","mail":"y"}`)
	checkNames(t, cfg.ForTopics("b"), lake, board, "b", "silver/b", `{"id":1,"card":"x"}`)
	if all := board.All(); len(all) != 1 || all[0].Subject != "topic.override.a.silver.columns.exclude=phnoe" {
		t.Errorf("the notices are %v", all)
	}
}

func TestGuessesForAnUnknownName(t *testing.T) {
	t.Parallel()
	for mask, want := range map[string]string{
		"pin":         "COLUMN", // it is two edits away from id, and one from pan
		"userid":      "COLUMN", // it is one edit away from a key
		"emial":       "email",
		"emial,phnoe": "email,phone",
	} {
		c := connector("c", "name", "c", "topics", "a", "silver.keys", "user_id", "silver.columns.mask", mask, "silver.columns.mask.salt", "s")
		cfg, err := config.Parse(c.Config, config.Defaults{})
		if err != nil {
			t.Fatal(err)
		}

		board := &notice.List{}
		checkNames(t, cfg, mem.New("lake"), board, "a", "silver/a", `{"id":1,"user_id":2,"pan":3,"email":"x","phone":"y"}`)
		if len(board.All()) != len(strings.Split(mask, ",")) {
			t.Errorf("%s: the notices are %v", mask, board.All())
		}

		for _, n := range board.All() {
			if !strings.Contains(n.Repair, "silver.columns.mask="+want+"\n") {
				t.Errorf("%s: the repair is %s", mask, n.Repair)
			}
		}
	}
}

func TestANameOfARemovedTopicNeedsAttentionOnlyBesideASimilarColumn(t *testing.T) {
	t.Parallel()
	reading := func(topics string) *config.Sink {
		cfg, err := config.Parse(connector("c", "name", "c", "topics", topics, "silver.columns.exclude", "password").Config, config.Defaults{})
		if err != nil {
			t.Fatal(err)
		}
		return cfg
	}

	for column, isHarmless := range map[string]bool{"total": true, "passwords": false} {
		lake, board := mem.New("lake"), &notice.List{}
		checkNames(t, reading("a,b"), lake, board, "a", "silver/a", `{"id":1,"password":"x"}`)
		checkNames(t, reading("b"), lake, board, "b", "silver/b", `{"id":1,"`+column+`":"x"}`)
		if all := board.All(); len(all) != 1 || all[0].Information != isHarmless || (all[0].Repair == "") != isHarmless {
			t.Errorf("beside %s, the notices are %v", column, all)
		}
	}
}
