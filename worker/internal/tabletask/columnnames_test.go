package tabletask

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/internal/packed"
	"sluice.io/sluice/worker/internal/sinktask"
)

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
	rt := &sinktask.Runner{Options: sinktask.Options{Formats: formats.Default()}}
	lake := mem.New("lake")
	board := &notice.List{}
	task := func(table, row string) {
		run := &tableRun{u: &sinktask.TaskRun{Runner: rt, Log: slog.New(slog.DiscardHandler)}, cfg: cfg, lake: lake}
		run.u.Task.ID.Table = table
		names, err := run.columnNames()
		if err != nil {
			t.Fatal(err)
		}
		names.board = board
		names.resume()
		dec, err := run.u.Decoder(cfg)
		if err != nil {
			t.Fatal(err)
		}
		changes, err := dec.Decode(nil, &connectors.Record{Topic: "a", Key: []byte(`{"id":1}`), Value: []byte(`{"before":null,"after":` + row +
			`,"op":"c","source":{"connector":"postgresql","name":"s","db":"d","schema":"p","table":"t","ts_ms":1,"lsn":1}}`)})
		if err != nil {
			t.Fatal(err)
		}
		if row != "{}" { // otherwise the topic is quiet
			names.inspect(t.Context(), batchesOf("", 0, packed.Of(changes)))
		}
		for _, x := range names.open {
			x.due = time.Time{} // the other tables have had their time
		}
		names.report(t.Context())
	}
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
