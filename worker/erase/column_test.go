package erase

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/faultstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
)

// row returns the event for a change of a row with an id and some more members. Its statement quotes the row.
func (w *world) row(op string, id int, before, after string) connectors.Record {
	image := func(members string) string {
		if members == "" {
			return "null"
		}
		return fmt.Sprintf(`{"id":%d,%s}`, id, members)
	}

	r := w.change(op, fmt.Sprintf(`{"id":%d}`, id), image(before), image(after))
	r.Partition = int32(id % partitions)
	r.Headers = nil
	return edited(r, fmt.Sprintf(`"transaction":{"id":%q}`, image(before)+image(after)), `"transaction":null`)
}

// user returns the members of a row whose column pin has the secret.
func user(name string) string { return fmt.Sprintf(`"name":%q,"pin":"%s-%s"`, name, secret, name) }

func (w *world) requestColumn(table, column string) string {
	w.t.Helper()
	time.Sleep(time.Second)
	r, err := w.eraser.RequestColumn(w.t.Context(), w.snapshot(table), column, "ann")
	w.must(err)
	return r.ID
}

func (w *world) eraseColumn(table, column string) *Receipt {
	w.t.Helper()
	return w.await(w.requestColumn(table, column), Done)
}

// wantProblem checks that an erasure ends in a state, with a text in its problem.
func (w *world) wantProblem(id, state, text string) {
	w.t.Helper()
	if r := w.await(id, state); !strings.Contains(r.Problem, text) {
		w.t.Errorf("the problem is %q, want %q", r.Problem, text)
	}
}

// rebuilt merges the bronze table of the topic db into a new table, and returns its path.
func (w *world) rebuilt(settings ...string) string {
	w.addMergers(w.configure("again", append(settings, "silver.path=again/db")...))
	w.settle()
	return "again/db"
}

const pinsQuery = "SELECT pin, count(*) AS n FROM silver.db GROUP BY pin"

func TestColumnIsErasedFromEveryTable(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.change.data.feed=true")
		w.history("silver.merge.mode=copy-on-write", "silver.columns.renames=pin:code")
		w.sink("m", "bronze.path=m/${topic}", "silver.path=masked/${topic}", "silver.columns.mask=pin", "silver.columns.mask.salt=s")
		w.sink("r", "bronze.path=r/${topic}", "silver.path=rescued/${topic}", "silver.columns.types=pin:long")
		w.gold("pins", pinsQuery)
		w.gold("raw", "SELECT after, count(*) AS n FROM bronze.db GROUP BY after")
		w.send(w.row("c", 1, "", user("Ann")), w.row("c", 2, "", user("Bob")), w.row("c", 3, "", user("Eve")))
		w.send(w.row("u", 1, user("Ann"), user("Anna")), w.row("d", 2, user("Bob"), ""), w.row("d", 9, user("Unmatched"), ""))
		cut := w.row("c", 4, "", user("Cut"))
		cut.Value = cut.Value[:80]
		w.send(cut, w.row("?", 5, "", user("Odd")))
		s := w.snapshot("silver/db")
		_, err := s.Table().Checkpoint(t.Context(), s, delta.CheckpointOptions{})
		w.must(err)
		w.wantSecretIn("bronze/db/", "raw/db/", "bronze/_dead_letters/", "silver/db/_delta_log/", "silver/db/_change_data/",
			"history/db/_sluice/state/", "rescued/db/", "gold/pins/", "gold/raw/")

		r := w.eraseColumn("silver/db", "PIN")

		w.wantNoSecret()
		if r.Column != "PIN" || r.Records != 4*8 || len(r.Tables) != 11 {
			t.Errorf("the receipt is %+v", r)
		}

		w.wantErased("bronze/db")
		w.wantRows("silver/db", "id,name,pin", "1,Anna,", "3,Eve,")
		w.wantRows("masked/db", "id,name,pin", "1,Anna,", "3,Eve,")
		w.wantRows("rescued/db", "id,pin,_rescued_data", "1,,", "3,,")
		w.wantRows("history/db", "id,name,code", "1,Ann,", "1,Anna,", "2,Bob,", "3,Eve,")
		w.wantRows("gold/pins", "pin,n", ",2")

		w.send(w.row("u", 3, user("Eve"), user("Eva")), w.row("c", 6, "", user("Joe")), w.row("?", 7, "", user("Odd")))
		w.wantNoSecret()
		for _, path := range []string{"silver/db", w.rebuilt()} {
			w.wantRows(path, "id,name,pin", "1,Anna,", "3,Eva,", "6,Joe,")
		}

		if expect.Must(bans.HasErasures(t.Context(), w.lake, "db")) {
			t.Error("the column counts as erased rows")
		}
		if r := w.eraseColumn("silver/db", "pin"); r.Records != 0 {
			t.Errorf("the receipt of a repetition is %+v", r)
		}
	})
}

// lakeWithPins fills bronze, a history with a pending event, the dead letters and gold, and returns the id of the column's erasure.
func (w *world) lakeWithPins() string {
	w.sink("a", "silver.scd.type=2")
	w.gold("pins", pinsQuery)
	w.send(w.row("c", 1, "", user("Ann")), w.row("d", 9, user("Unmatched"), ""), w.row("?", 3, "", user("Odd")))
	return w.requestColumn("silver/db", "pin")
}

func (w *world) wantPinsErased(id string) {
	w.t.Helper()
	w.await(id, Done)
	w.send(w.row("c", 2, "", user("Bob")))
	w.wantNoSecret()
	w.wantRows("silver/db", "id,name,pin", "1,Ann,", "2,Bob,")
	banned := expect.Must(bans.Load(w.t.Context(), w.lake, "db"))
	if all := banned.Columns(); len(all) != 1 || !all[0].Finished {
		w.t.Errorf("the bans are %+v", all)
	}
}

func TestColumnErasureResumesAfterAFailureOfAnyWrite(t *testing.T) {
	failEachWrite(t, (*world).lakeWithPins, (*world).wantPinsErased)
}

// failEachWrite runs an erasure once for each of its writes and deletes, and makes that operation fail.
func failEachWrite(t *testing.T, prepare func(*world) string, check func(w *world, id string)) {
	t.Parallel()
	run := func(w *world, seen *operations, failing string) {
		id := prepare(w)
		w.watched.watch(func(op, key string) error {
			if (op == "write" || op == "delete") && seen.name(op, key) == failing {
				return fmt.Errorf("%w: %w", faultstore.ErrUnavailable, objstore.ErrPermission) // which no layer below retries
			}
			return nil
		})
		check(w, id)
	}

	var all operations
	synctest.Test(t, func(t *testing.T) { run(newWorld(t, mem.New("lake")), &all, "") })
	for _, failing := range all.names {
		t.Run(failing, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) { run(w, &operations{}, failing) })
		})
	}
}

func TestAnotherNodeFinishesTheErasureOfAColumn(t *testing.T) {
	for _, phase := range append(slices.Clone(phases), "erase-banned") {
		t.Run(phase, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				id := w.lakeWithPins()
				stopped := make(chan struct{})
				w.at(phase, func() {
					w.watched.watch(func(string, string) error { return objstore.ErrPermission })
					close(stopped)
				})

				stop := w.start(w.eraser)
				<-stopped
				stop()
				time.Sleep(5 * time.Second)
				w.watched.watch(nil)
				w.eraser = w.newEraser("n2")
				w.wantPinsErased(id)
			})
		})
	}
}

// Before each write of the erasure, a row changes and keeps its stored value of the column.
func TestColumnIsErasedUnderTraffic(t *testing.T) {
	for _, mode := range []string{"deletion-vectors", "copy-on-write"} {
		t.Run(mode, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", "silver.merge.mode="+mode, "silver.columns.keep.on.null=pin")
				w.send(w.row("c", 1, "", user("Ann")), w.row("c", 2, "", user("Bob")), w.row("c", 4, "", user("Eve")))
				id := w.requestColumn("silver/db", "pin")
				const changes = 12
				var sent operations
				last := "Ann"
				w.watched.watch(func(op, key string) error {
					if op != "write" || strings.HasPrefix(key, receiptFolder) {
						return nil
					}
					if name := sent.name("name", ""); len(sent.names) <= changes {
						last = name
						w.produce(w.row("u", 1, "", user(name)), w.row("u", 2, "", `"name":"Bob","pin":null`))
						w.settle()
					}
					return nil
				})

				w.await(id, Done)
				w.wantNoSecret()
				w.wantRows("silver/db", "id,name,pin", "1,"+last+",", "2,Bob,", "4,Eve,")
			})
		})
	}
}

func TestImpossibleErasuresOfColumnsAreRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.filter=after.age > 1", "transforms=x", "transforms.x.type=org.apache.kafka.connect.transforms.InsertField$Value",
			"transforms.x.static.field=made", "transforms.x.static.value=v")
		w.sink("b", "bronze.path=b/${topic}", "silver.path=other/${topic}", "silver.keys=name")
		w.send(w.row("c", 1, "", user("Ann")+`,"age":3`))
		wantUnchanged := w.freeze("bronze/", "silver/", "other/")

		for column, want := range map[string]string{"id": "part of the key", "age": "silver.filter", "_event_id": "maintained by Sluice"} {
			_, err := w.eraser.RequestColumn(t.Context(), w.snapshot("silver/db"), column, "")
			if !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("the error for %s is %v, want %q", column, err, want)
			}
		}

		for column, want := range map[string]string{"pim": "Did you mean pin?", "name": "key of other/db", "made": "would return"} {
			w.wantProblem(w.requestColumn("silver/db", column), Refused, want)
			w.eraser.Wake()
		}
		wantUnchanged()
		wantSet(w, "the bans", w.list("_sluice/erased/"))
	})
}

func TestColumnOfAnotherTableInTheTopicStays(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "silver.path=silver/${table}")
		other := func(id int) connectors.Record { return ofTable(w.row("c", id, "", `"pin":"kept"`), "db", "u") }
		w.send(w.row("c", 1, "", user("Ann")), other(1))
		w.eraseColumn("silver/t", "pin")
		w.send(w.row("c", 2, "", user("Bob")), other(2))
		w.wantNoSecret()
		w.wantRows("silver/u", "id,pin", "1,kept", "2,kept")
	})
}

func TestFormerNamesOfAColumn(t *testing.T) {
	old := `"name":"Ann","code":"` + secret + `"`
	t.Run("declared", func(t *testing.T) {
		inWorld(t, func(_ *testing.T, w *world) {
			w.sink("a", "silver.columns.renames=code:pin")
			w.send(w.row("c", 1, "", old))
			w.send(w.row("c", 2, "", user("Bob")))
			w.eraseColumn("silver/db", "pin")
			w.wantNoSecret()
		})
	})

	t.Run("guessed", func(t *testing.T) {
		inWorld(t, func(_ *testing.T, w *world) {
			w.sink("a")
			w.send(w.row("c", 1, "", old))
			w.send(edited(w.row("c", 2, "", user("Bob")), `"connector":`, `"version":"3.1","connector":`))
			w.wantProblem(w.requestColumn("silver/db", "pin"), Incomplete, "sluice table erase silver/db --column code")
			w.wantRows("silver/db", "id,code,pin", "1,"+secret+",", "2,,")
			if all := w.notices.All(); len(all) != 1 || !all[0].NeedsAttention() || !strings.Contains(all[0].Repair, "--column code") {
				t.Errorf("after the incomplete erasure, the notices are %+v", all)
			}

			w.eraseColumn("silver/db", "code")
			w.wantNoSecret()
			if keys := w.notices.Keys(kindIncomplete); len(keys) > 0 {
				t.Errorf("these notices remain: %v", keys)
			}
		})
	})
}

func TestErasedRowStaysBannedAfterAColumnIsErased(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "silver.keys=id")
		first, second := unkeyed(w.row("c", 1, "", user("Ann"))), unkeyed(w.row("c", 2, "", user("Bob")))
		w.send(first, second, unkeyed(w.row("c", 3, "", user("Eve"))))
		w.erase("silver/db", "id=1")
		w.eraseColumn("silver/db", "pin")
		w.erase("silver/db", "id=2")
		w.send(resent(first), resent(second))
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", "3,Eve")
	})
}

const appendsEvents = `format.generic.mapping={"op": {"default": "insert"}, "table": {"const": "t"}, "after": ""}`

func TestNestedMemberOfAvroIsErased(t *testing.T) {
	file := filepath.Join(t.TempDir(), "t.avsc")
	err := os.WriteFile(file, []byte(`{"type":"record","name":"T","fields":[{"name":"n","type":"int"},{"name":"user","type":`+
		`{"type":"record","name":"U","fields":[{"name":"name","type":"string"},{"name":"pin","type":"string"}]}}]}`), 0o600)
	if err != nil {
		t.Fatal(err)
	}

	settings := []string{"cdc.format=generic", appendsEvents, "value.converter=" + config.AvroConverter, "value.converter.schema.file=" + file}
	event := func(n byte) connectors.Record {
		return connectors.Record{Topic: "db", TimestampMs: 1, Value: append([]byte{2 * n}, "\x06Ann\x0c"+secret...)}
	}
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", settings...)
		w.send(event(1))
		w.wantSecretIn("bronze/db/", "silver/db/")
		w.eraseColumn("silver/db", "user.pin")
		w.send(event(2))
		w.wantNoSecret()
		for _, path := range []string{"silver/db", w.rebuilt(settings...)} {
			w.wantRows(path, "n,user", `1,{"name":"Ann","pin":null}`, `2,{"name":"Ann","pin":null}`)
		}
	})
}

// These bytes are in lakes, so they must stay readable.
func TestStoredBanOfAColumn(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const stored = `{"version":2,"column":{"names":["pin"],"table":"silver/db","layouts":{"d//t":["id","name","pin"]},"finished":true}}`
		w.write("_sluice/erased/db/x.column.json", []byte(stored))
		w.sink("a")
		w.send(w.row("c", 1, "", user("Ann")))
		w.wantNoSecret()
		id := w.eraseColumn("silver/db", "pin").ID
		want := strings.Replace(stored, `"finished"`, `"layouts_ms":{"d//t":946684800000},"source":"s","existing":{"db":["d//t"]},"finished"`, 1)
		if got := string(w.read("_sluice/erased/db/" + id + ".column.json")); got != want {
			t.Errorf("the ban is stored as %s", got)
		}
	})
}

func TestStoredLayoutsOfAnErasedColumn(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const key, stored = "_sluice/erased/db/x.column.json", `{"version":2,"column":{"names":["pin"],"layouts":{"d//t":["id","pin"]},` +
			`"layouts_ms":{"d//t":7}}}`
		const want = `{"version":2,"column":{"names":["pin"],"layouts":{"d//t":["id","name","pin"]},"layouts_ms":{"d//t":946684800000},` +
			`"first_ms":{"d//t":7},"earlier":{"d//t":[{"names":["id","pin"],"ms":7}]}}}`
		w.write(key, []byte(stored))
		w.sink("a")
		w.send(w.row("c", 1, "", user("Ann")))
		if got := string(w.read(key)); got != want {
			t.Errorf("the ban is stored as %s", got)
		}
	})
}

func TestNestedMemberWithTheNameOfTheKeyIsErased(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "silver.keys=id")
		w.send(w.row("c", 1, "", `"passport":{"id":"`+secret+`"}`))
		w.eraseColumn("silver/db", "passport.id")
		w.wantNoSecret()
		w.wantRows("silver/db", "id", "1")
	})
}

// wantNotices checks the repairs and texts of the notices about the topic db. Each must contain one of some texts.
func (w *world) wantNotices(kind string, texts ...string) {
	w.t.Helper()
	var got []string
	for _, n := range w.notices.All() {
		if n.Kind == kind && n.Table == "db" {
			got = append(got, n.Text+" "+n.Repair)
		}
	}

	if !slices.EqualFunc(got, texts, strings.Contains) {
		w.t.Errorf("the notices are %q, want %q", got, texts)
	}
}

func (w *world) restartTasks() {
	w.locked(func() {
		for _, task := range w.tasks {
			task.restarting = true
		}
	})
	w.settle()
}

func TestAnErasedColumnStaysOutUnderANewName(t *testing.T) {
	t.Parallel()
	named := func(column string) string { return fmt.Sprintf(`"name":"Eve",%q:%q`, column, secret) }
	for _, first := range []string{"insert", "delete"} {
		t.Run(first, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", extendAll)
				w.send(w.row("c", 1, "", user("Ann")))
				w.eraseColumn("silver/db", "pin")
				if first == "delete" {
					w.send(w.row("d", 1, named("code"), ""))
				}

				w.send(w.row("c", 3, "", named("code")), w.row("c", 4, "", named("code")))
				w.wantBanned("db", "code", "pin")
				w.restartTasks()
				w.send(w.row("c", 5, "", named("code")), w.row("c", 6, "", named("token")))
				w.wantNoSecret()
			})
		})
	}
}

func TestAllCandidatesInheritABanAlthoughOneWriteFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lake := &watchedBucket{Bucket: mem.New("lake")}
		w := newWorld(t, lake)
		w.sink("a", extendAll)
		w.send(w.row("c", 1, "", user("Ann")))
		w.eraseColumn("silver/db", "pin")
		var writes atomic.Int32
		lake.watch(func(op, key string) error {
			if op == "write" && strings.Contains(key, ".renamed-") && writes.Add(1) == 2 {
				return faultstore.ErrUnavailable
			}
			return nil
		})

		w.send(w.row("c", 2, "", fmt.Sprintf(`"title":"Bob","code":%q`, secret)))
		w.wantNoSecret()
		w.wantRows("silver/db", "id", "1", "2")
		if writes.Load() < 2 {
			t.Error("no write has failed")
		}
	})
}

func TestAnErasedMemberStaysOutOfARenamedColumn(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		named := func(column string) string { return fmt.Sprintf(`%q:{"name":"Eve","pin":%q}`, column, secret) }
		w.sink("a", extendAll)
		w.send(w.row("c", 1, "", named("user")))
		w.eraseColumn("silver/db", "user.pin")
		w.send(w.row("c", 2, "", named("account")))
		w.wantBanned("db", "account.pin", "user.pin")
		w.send(w.row("c", 3, "", named("login")))
		w.wantNoSecret()
		w.wantRows("silver/db", "id,login", "1,", "2,", `3,{"name":"Eve","pin":null}`)
	})
}

func TestALaggingPartitionFindsTheMiddleNameOfAnErasedColumn(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", extendAll)
		w.send(w.row("c", 1, "", user("Ann")))
		w.eraseColumn("silver/db", "pin")
		first := w.row("c", 2, "", user("Bob")+`,"fax":"7"`)
		middle := w.row("c", 4, "", fmt.Sprintf(`"name":"Eve","code":%q`, secret))
		time.Sleep(time.Second)
		w.send(w.row("c", 3, "", fmt.Sprintf(`"name":"Joe","token":%q`, secret)))
		w.restartTasks()
		w.send(first, middle)
		w.wantNoSecret()
		w.wantRows("silver/db", "id,fax", "1,", "2,7", "3,", "4,")
	})
}

func TestALaggingPartitionFindsTheLastNameOfADroppedColumn(t *testing.T) {
	for _, pause := range []time.Duration{0, time.Second} { // MySQL's times have no fractions
		t.Run(pause.String(), func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", extendAll)
				w.send(w.row("c", 1, "", user("Ann")))
				w.eraseColumn("silver/db", "pin")
				renamed := w.row("c", 2, "", fmt.Sprintf(`"name":"Eve","code":%q`, secret))
				time.Sleep(pause)
				dropped := w.row("c", 3, "", `"name":"Joe"`)
				time.Sleep(time.Second)
				added := w.row("c", 4, "", `"name":"Bob","city":"Oslo"`)
				w.send(dropped)
				w.restartTasks()
				w.send(renamed, added)
				w.wantNoSecret()
				if pause > 0 { // otherwise code may be the newest name, and city may be the next
					w.wantRows("silver/db", "id,city", "1,", "2,", "3,", "4,Oslo")
				}
			})
		})
	}
}

func TestAnErasedColumnStaysOutOfPartialRowsUnderANewName(t *testing.T) {
	t.Parallel()
	for format, event := range map[string]string{
		"dms":        `{"data":{"id":%d,%s},"metadata":{"record-type":"data","operation":"update","schema-name":"d","table-name":"t"}}`,
		"goldengate": `{"table":"D.T","op_type":"U","primary_keys":["id"],"after":{"id":%d,%s}}`,
	} {
		t.Run(format, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				send := func(id int, members string) {
					w.send(connectors.Record{
						Topic:       "db",
						Partition:   int32(id % partitions),
						TimestampMs: time.Now().UnixMilli(),
						Value:       fmt.Appendf(nil, event, id, members),
					})
				}

				w.sink("a", extendAll, "cdc.format="+format, "silver.keys=id")
				send(1, user("Ann")+`,"fax":"1"`)
				send(2, `"name":"Bob"`)
				w.eraseColumn("silver/db", "pin")
				send(3, `"fax":"3"`)
				send(4, user("Eve")+`,"city":"Oslo"`)
				send(5, `"city":"Rome"`)
				w.wantBanned("db", "pin")
				send(6, fmt.Sprintf(`"code":%q`, secret))
				w.restartTasks()
				send(7, fmt.Sprintf(`"fax":"7","code":%q`, secret))
				w.wantNoSecret()
				w.wantBanned("db", "code", "pin")
				w.wantRows("silver/db", "id,fax,city", "1,1,", "2,,", "3,3,", "4,,Oslo", "5,,Rome", "6,,", "7,7,")
			})
		})
	}
}

func TestAnErasedColumnStaysOutOfADeleteOfPostgreSQLUnderANewName(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		send := func(r connectors.Record) {
			w.send(edited(r, `"connector":"mysql"`, `"connector":"postgresql","lsn":1`))
		}
		w.sink("a")
		send(w.row("c", 1, "", user("Ann")))
		w.eraseColumn("silver/db", "pin")
		send(w.row("d", 1, fmt.Sprintf(`"name":null,"code":%q`, secret), ""))
		w.wantNoSecret()
	})
}

func TestColumnsThatComeBeforeOrAfterAnErasedOneGoesAreNoRenames(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a")
		w.send(w.row("c", 1, "", user("Ann")))
		w.eraseColumn("silver/db", "pin")
		for i, members := range []string{user("Bob") + `,"age":3`, `"name":"Bob","age":3`, `"name":"Bob","age":3,"city":"Rome"`} {
			w.send(w.row("u", 2+i, "", members)) // each partition sees only some of the migrations
			if i == 0 {
				w.restartTasks()
			}
		}

		w.wantNotices("column-held")
		w.wantRows("silver/db", "id,age,city", "1,,", "2,3,", "3,3,", "4,3,Rome")
	})
}

func TestARecordFromBeforeAnErasedColumnWasAddedIsNoRename(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a")
		old := w.row("c", 2, "", `"name":"Bob","fax":"7"`)
		time.Sleep(time.Second)
		w.send(w.row("c", 1, "", user("Ann")))
		w.eraseColumn("silver/db", "pin")
		w.send(old)
		w.wantRows("silver/db", "id,fax", "1,", "2,7")
	})
}

func TestNoticeSaysHowToStoreAnErasedColumnAgain(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a")
		w.send(w.row("c", 1, "", user("Ann")))
		id := w.eraseColumn("silver/db", "pin").ID
		w.send(w.row("c", 2, "", `"name":"Bob"`))
		w.wantNotices("column-erased")
		w.send(w.row("c", 3, "", user("Eve")))
		w.wantNotices("column-erased", "sluice connector columns a --lift-erasure "+id)

		w.decide("columns.erasure.lifted=" + id)
		w.send(w.row("c", 4, "", `"name":"Joe","pin":"new"`))
		w.wantRows("silver/db", "id,pin", "1,", "2,", "3,", "4,new")
		w.wantNotices("column-erased")
	})
}
