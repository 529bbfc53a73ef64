package tabletask

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
)

// checkNames runs the check of a task whose topic has one row, or is quiet if that is "{}".
func checkNames(t *testing.T, cfg *config.Sink, lake objstore.Bucket, reporter notice.Reporter, topic, table, row string) {
	t.Helper()
	runner := &sinktask.Runner{Options: sinktask.Options{Formats: formats.Default()}}
	run := &tableRun{env: &sinktask.TaskRun{Runner: runner, Log: slog.New(slog.DiscardHandler)}, cfg: cfg, lake: lake}
	run.env.Task.ID.Table = table
	names, err := run.columnNames()
	if err != nil {
		t.Fatal(err)
	}

	names.reporter = reporter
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

// Validation does not warn of a removed name that has never matched, so no row may hide a value before the match is stored.
func TestAMatchIsStoredBeforeTheRows(t *testing.T) {
	withBothRouters(t, "silver.columns.exclude=pin ", func(t *testing.T, r *rig) {
		r.send("t", 0, `b1,"pin":7`)
		run := r.open("")
		r.onFiles("s", func() error { return errLake })
		_, err := r.tryStep()
		expect.Error(t, err, errLake.Error())

		_, err = r.Lake.Stat(r.ctx, hiding.FoundPrefix(run.cfg, config.ExcludeKey, "pin")+"t")
		expect.NoError(t, err)
	})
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

	lake, reporter := mem.New("lake"), &notice.List{}
	task := func(table, row string) { checkNames(t, cfg, lake, reporter, "a", table, row) }
	want := func(subjects string) {
		t.Helper()
		var got []string
		for _, n := range reporter.All() {
			got = append(got, n.Subject)
		}
		if strings.Join(got, " ") != subjects {
			t.Fatalf("notices %v, want %s", reporter.All(), subjects)
		}
	}

	task("silver/a", `{"id":1,"card":"x","note":"y"}`)
	if n := reporter.All()[1]; strings.Count("\n"+n.Repair, "\n#") != strings.Count(n.Repair, "\n")+1 {
		t.Errorf("a repair with a placeholder can be run: %s", n.Repair)
	}

	task("silver/b", `{"id":1,"email":"z"}`)
	task("silver/a", `{"id":1,"card":"x","note":"y"}`)
	want("silver.columns.exclude=phone silver.columns.mask=emial transforms.slim.exclude=secret")
	if n := reporter.All()[1]; expect.WithoutAdvice(n.Repair) != "sluice connector put c --patch silver.columns.mask=CARD,email\n"+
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
		if step[1] != "" && !strings.Contains(reporter.All()[0].Repair, "mask=email\n") {
			t.Errorf("the repair undoes the new configuration: %s", reporter.All()[0].Repair)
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

	lake, reporter := mem.New("lake"), &notice.List{}
	checkNames(t, cfg.ForTopics("a"), lake, reporter, "a", "silver/a", `{"id":1,"email":"x","mail":"y"}`)
	checkNames(t, cfg.ForTopics("b"), lake, reporter, "b", "silver/b", `{"id":1,"card":"x"}`)
	if all := reporter.All(); len(all) != 1 || all[0].Subject != "topic.override.a.silver.columns.exclude=phnoe" {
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

		reporter := &notice.List{}
		checkNames(t, cfg, mem.New("lake"), reporter, "a", "silver/a", `{"id":1,"user_id":2,"pan":3,"email":"x","phone":"y"}`)
		if len(reporter.All()) != len(strings.Split(mask, ",")) {
			t.Errorf("%s: the notices are %v", mask, reporter.All())
		}

		for _, n := range reporter.All() {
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
		lake, reporter := mem.New("lake"), &notice.List{}
		checkNames(t, reading("a,b"), lake, reporter, "a", "silver/a", `{"id":1,"password":"x"}`)
		checkNames(t, reading("b"), lake, reporter, "b", "silver/b", `{"id":1,"`+column+`":"x"}`)
		if all := reporter.All(); len(all) != 1 || all[0].Information != isHarmless || (all[0].Repair == "") != isHarmless {
			t.Fatalf("beside %s, the notices are %v", column, all)
		}

		n := reporter.All()[0]
		expect.Equal(t, []any{n.Subject, n.Standing}, []any{"silver.columns.exclude=password", true})
		expect.Equal(t, strings.Contains(n.Text, "only the removed topic a"), isHarmless)
	}
}

// unknownNames returns the subjects of the notices about names that match no column.
func (r *rig) unknownNames() string {
	var subjects []string
	for _, key := range r.Notices.Keys(kindUnknownName) {
		subjects = append(subjects, key.Subject)
	}
	slices.Sort(subjects)
	return strings.Join(subjects, " ")
}

func TestTheAdviceForAnUnknownNameFitsItsProperty(t *testing.T) {
	const (
		rebuildA = "\nsluice table rebuild mem://lake/s/a --connector c --yes"
		field    = manyAppended + "format.append.table.field=kinds"
		split    = appended + "format.append.split=item"

		order         = appended + "silver.sort.by=id,kinds"
		exclude       = "silver.columns.exclude=item"
		route         = routedUpserts + "iceberg.tables.route-field=to"
		operation     = routedUpserts + "iceberg.tables.cdc-field=op"
		withoutBronze = " iceberg.tables.upsert-mode-enabled= iceberg.tables.default-id-columns= bronze.enabled=false"
	)

	for name, c := range map[string]struct{ settings, fact, advice, fix string }{
		"an order":                     {order, "has no effect", "sorted without a rebuild", "silver.sort.by=id,kind"},
		"a table field":                {field, "it has chosen no table", "The new tables then get the earlier events", "field=kind"},
		"a table field without bronze": {field + noBronze, "it has chosen no table", "move the offsets back", "field=kind"},
		"an array":                     {split, "each record is a single row", "rebuild the table to split", "split=items" + rebuildA},
		"an array without bronze":      {split + noBronze, "each record is a single row", "stay single rows", "split=items"},
		"a column without bronze":      {noBronze + "silver.columns.exclude=kinds", "has no effect", "then rebuild", "exclude=kind" + rebuildA},
		"one of many tables":           {manyTables + exclude, "of the connector", "then rebuild", "exclude=items" + rebuildA},
		"an override":                  {"topic.override.t." + exclude, "topic.override.t.", "of the topic", "exclude=items" + rebuildA},
		"an include list":              {"silver.columns.include=id,item", "item", "rebuild", "include=id,items --reveal" + rebuildA},
		"a route":                      {route, "all records are skipped", "get the earlier records", "field=COLUMN"},
		"a route without bronze":       {route + withoutBronze, "all records are skipped", "move the offsets back", "field=COLUMN"},
		"an operation":                 {operation, "no record as a delete", "remove the deleted rows", "--yes"},
	} {
		simulateCase(t, name, "topics=t "+c.settings, func(t *testing.T, r *rig) {
			n := r.noticeAfter(`a1,"items":[{"n":1}]`)
			expect.Contains(t, n.Text, c.fact)
			expect.Contains(t, n.Text+n.Repair, c.advice)
			expect.Contains(t, n.Repair, c.fix+"\n# ")
		})
	}
}

// noticeAfter shows the check of a partition task one record, and returns the notice about an unknown name or the zero value.
func (r *rig) noticeAfter(word string) notice.Notice {
	run := r.reader.NewRun(sinktest.PartitionTask("t", 0))
	key, value := r.Record(word)
	record := &connectors.Record{Topic: "t", Key: []byte(key), Value: []byte(value)}
	changes := expect.Must(expect.Must(run.Decoder(run.Config)).Decode(nil, record))

	check := expect.Must(NewNameCheck(run.TaskRun, run.Config, r.Lake))
	check(r.ctx, batchesOf("", 0, packed.Of(changes)))
	time.Sleep(otherTablesGrace)
	check(r.ctx, nil)
	return r.Notice(kindUnknownName, "")
}

func TestWhereANameMayMatch(t *testing.T) {
	const renames = " transforms=r transforms.r.type=ReplaceField$Value transforms.r.renames=pin:code"

	for name, c := range map[string]struct{ settings, record, want string }{
		"the first column":                  {appended + "silver.sort.by=id", "a1", ""},
		"columns that only the table knows": {appended + "silver.sort.by=_event_id,user.id", "a1", ""},
		"a nested member":                   {appended + "silver.columns.exclude=user.pin", `a1,"user":{"pin":1}`, ""},
		"an array of one event":             {appended + "format.append.split=items", `a1,"items":[{"n":1}]`, ""},
		"an array of two events":            {appended + "format.append.split=items", `a1,"items":[{"n":1},{"n":2}]`, ""},
		"a member that is no array":         {appended + "format.append.split=items", `a1,"items":1`, "The columns include id, kind."},
		"a record that is the array":        {appended + "format.append.split=array", "a1", ""},
		"bronze, before a transform":        {appended + "bronze.columns.exclude=pin" + renames, `a1,"pin":1`, ""},
		"bronze, in neither form":           {appended + "bronze.columns.exclude=secret" + renames, `a1,"pin":1`, `the column "secret"`},
		"a delete":                          {"silver.columns.exclude=pin", "-a1", ""},
		"the operation of a delete":         {routedUpserts + "iceberg.tables.cdc-field=op", `a1,"op":"d"`, ""},
		"the operation of a transform":      {routedUpserts + "iceberg.tables.cdc-field=op", `a1,"_cdc":{"op":"I"}`, "in _cdc.op"},
	} {
		simulateCase(t, name, c.settings, func(t *testing.T, r *rig) {
			n := r.noticeAfter(c.record)
			expect.Contains(t, n.Text+n.Repair, c.want)
		})
	}
}

func TestANoticeWaitsOnlyIfOtherTablesMayHaveTheColumn(t *testing.T) {
	for settings, waits := range map[string]bool{
		"topics=t silver.columns.exclude=pin":                                false,
		"topics=t silver.columns.exclude=pin" + manyTables:                   true,
		"silver.columns.exclude=pin":                                         true,
		"silver.path=s/${topic} topic.override.t.silver.columns.exclude=pin": false,
	} {
		simulate(t, settings, func(t *testing.T, r *rig) {
			r.send("t", 0, "a1")
			r.start("")
			expect.Equal(t, r.unknownNames() == "", waits, settings)
			r.settle()
			expect.Contains(t, r.unknownNames(), "exclude=pin", settings)

			r.send("t", 0, `a2,"pin":1`)
			r.settle()
			expect.Equal(t, r.unknownNames(), "", settings)
		})
	}
}

func TestTheNextRunRaisesTheNoticesThatWereNotDueYet(t *testing.T) {
	simulate(t, manyTables+"silver.columns.exclude=pin,emial,phnoe", func(t *testing.T, r *rig) {
		r.send("t", 0, `a1,"email":1,"pin":1 b2,"phone":1`)
		r.start("")
		r.mergeAll("")
		expect.Equal(t, r.unknownNames(), "silver.columns.exclude=emial silver.columns.exclude=phnoe")
		expect.Contains(t, r.Notice(kindUnknownName, "").Repair, "exclude=pin,email,phone\n")
	})
}

func TestTheNamesOfAnOverrideMustMatchInItsOwnTopic(t *testing.T) {
	simulate(t, manyTables+"silver.columns.exclude=card topic.override.u.silver.columns.exclude=pin,code", func(t *testing.T, r *rig) {
		r.send("t", 0, `a1,"pin":1`)
		r.send("u", 0, `b2,"card":1,"code":1`)
		r.mergeAll("")
		expect.Equal(t, r.unknownNames(), "silver.columns.exclude=card topic.override.u.silver.columns.exclude=pin")
	})
}

func TestAHeldColumnIsAMatchForAListThatHides(t *testing.T) {
	const settings = "silver.columns.exclude=card,pin,user.code,other silver.columns.keep.on.null=pin"

	simulate(t, settings, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.mergeAll("")

		holds := []hiding.Hold{
			{Topic: "v", Column: "card"},
			{Topic: "t", Column: "pin"},
			{Topic: "u", Column: "user", Paths: []string{"user.code"}},
		}
		names := expect.Must(r.open("").columnNames())
		r.Must(names.whenIdle(r.ctx, []*silverTable{{}, {holds: holds}}))

		r.send("t", 0, "a2")
		r.mergeAll("")
		expect.Equal(t, r.unknownNames(), "silver.columns.exclude=card silver.columns.exclude=other silver.columns.keep.on.null=pin")
	})
}

func TestTheFixForAMisspeltSortColumnKeepsItsDirection(t *testing.T) {
	run := runOfTwoTopics(sortorder.Key, "id,kinds desc")
	name := &columnName{Setting: sortorder.Key, Column: "kinds", cfg: run.cfg, name: sortorder.Key}
	expect.Contains(t, (&columnNames{run: run}).repair(name, map[string][]string{"kinds": {"kind"}}, nil), "silver.sort.by=id,kind desc")
}

func TestExcludingAHeldColumnRaisesNoNoticeAboutItsName(t *testing.T) {
	simulate(t, "topics=t columns.new=review columns.approved=t.id", func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.mergeAll("")
		r.send("t", 0, `a2,"pin":7`)
		r.mergeAll("")

		r.send("t", 0, "a3")
		r.mergeAll("silver.columns.exclude=pin")
		expect.Equal(t, r.unknownNames(), "")
	})
}

func TestTheMissesOfAnEarlierRunAreRecalledAfterAnOutage(t *testing.T) {
	simulate(t, manyTables+"silver.columns.exclude=card,pin", func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.start("")
		names := expect.Must(r.open("").columnNames())
		names.open[0].found = true

		time.Sleep(otherTablesGrace)
		r.owner.Requests.Fail(storetest.Any, "", errLake)
		names.recall(r.ctx)
		r.owner.Requests.Unhook()

		time.Sleep(foundPoll)
		r.Must(names.whenIdle(r.ctx, nil))
		expect.Equal(t, r.unknownNames(), "silver.columns.exclude=pin")
	})
}

func TestANameIsReportedOnlyWhenTheLakeCanTellThatNoTableHasIt(t *testing.T) {
	for name, unreadable := range map[string]func(*columnName) string{
		"its matches": (*columnName).foundPrefix,
		"its misses":  func(n *columnName) string { return n.missedPrefix() + "-" },
	} {
		simulateCase(t, name, manyTables+"silver.columns.exclude=pin", func(t *testing.T, r *rig) {
			r.send("t", 0, "a1")
			r.start("")
			names := expect.Must(r.open("").columnNames())
			names.open[0].missed = true

			r.owner.Requests.Fail(storetest.Any, unreadable(names.open[0]), errLake)
			for range 3 {
				names.report(r.ctx)
				time.Sleep(foundPoll)
			}
			expect.Equal(t, r.unknownNames(), "")

			r.owner.Requests.Unhook()
			names.report(r.ctx)
			expect.Equal(t, r.unknownNames(), "silver.columns.exclude=pin")
		})
	}
}

func TestDamagedMissesAndThoseOfALaterReleaseAreIgnored(t *testing.T) {
	simulate(t, "silver.columns.exclude=pin", func(t *testing.T, r *rig) {
		names := expect.Must(r.open("").columnNames())
		for suffix, text := range map[string]string{"-a": `{"version":1,"table":5}`, "-b": `{"version":2}`, "-c": `{"version":1,"table":"s"}`} {
			r.Must(r.Lake.Put(r.ctx, names.open[0].missedPrefix()+suffix, []byte(text)))
		}
		expect.Equal(t, expect.Must(names.tablesWithout(r.ctx, names.open[0])), []missedIn{{Version: 1, Table: "s"}})
	})
}

func TestAMatchCountsOnlyInATopicThatStillHasTheName(t *testing.T) {
	simulate(t, manyTables+"silver.columns.exclude=pin topic.override.u.silver.columns.exclude=card", func(t *testing.T, r *rig) {
		names := expect.Must(r.open("").columnNames())
		pin := names.open[0]
		for _, topic := range []string{"removed", "u", "t"} {
			r.Must(r.Lake.Put(r.ctx, pin.foundPrefix()+topic, nil))
			expect.Equal(t, names.foundElsewhere(r.ctx, pin) == nil, topic == "t", topic)
			expect.Equal(t, pin.removedTopic, "removed")
		}
	})
}

func TestANameStaysKnownWhenItsExclusionBecomesAMask(t *testing.T) {
	t.Parallel()

	for mask, notices := range map[string]int{config.MaskKey: 0, config.OverrideKey("b", config.MaskKey): 1} {
		lake, reporter := mem.New("lake"), &notice.List{}
		check := func(property, topic, row string) {
			c := connector("c", "name", "c", "topics", "a,b", config.SaltKey, "s", property, "mail")
			checkNames(t, expect.Must(config.Parse(c.Config, config.Defaults{})).ForTopics(topic), lake, reporter, topic, "silver/"+topic, row)
		}

		check(config.ExcludeKey, "a", `{"id":1,"mail":"x"}`)
		check(mask, "b", `{"id":1}`)
		expect.Equal(t, len(reporter.All()), notices, mask)
	}
}
