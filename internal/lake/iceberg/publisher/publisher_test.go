package publisher

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar/schematest"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

type object = map[string]any

func isCommit(r *http.Request) bool {
	return r.Method == http.MethodPost && (strings.Contains(r.URL.Path, "/tables/") || strings.HasSuffix(r.URL.Path, "/commit"))
}

func wantSummary(w *world, summary map[string]string, pairs ...string) {
	w.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		if summary[pair[0]] != pair[1] {
			w.Errorf("%s is not %s in %v", pair[0], pair[1], summary)
		}
	}
}

func TestSnapshotsSayWhatChanged(t *testing.T) {
	simulate(t, func(w *world) {
		orders := w.create("silver/orders").add(10)
		w.pass(time.Second)
		first := orders.entry().Current()
		orders.add(5)
		w.pass(30 * time.Second)
		if lag := w.timings()[Change{w.lake.URL(), "silver/orders"}].lag; lag != 30*time.Second || len(orders.entry().Snapshots) != 1 {
			w.Errorf("within the interval, the lag is %s", lag)
		}

		w.settle()
		wantSummary(w, orders.wantCurrent(2), "operation", "append", "added-records", "5", "total-records", "15")
		if orders.entry().Current().ParentID != first.ID || w.timings()[Change{w.lake.URL(), "silver/orders"}].lag != 0 {
			w.Errorf("the entry is %+v", orders.entry())
		}

		orders.deleteRows(1)
		w.settle()
		orders.deleteRows(1, 2)
		w.settle()
		wantSummary(w, orders.wantCurrent(4), "operation", "overwrite", "added-records", "0", "total-position-deletes", "4")
		orders.commit(func(c *delta.Commit) {
			f, _ := c.Base().File("part-0.parquet")
			c.Remove(f)
		})

		later := w.create("gold/later").add(1)
		w.create("silver/orders/_rebuild-1").add(1)
		w.settle()
		wantSummary(w, orders.wantCurrent(5), "deleted-records", "10", "total-records", "5", "total-position-deletes", "2")
		later.wantCurrent(1)
		if commits := fmt.Sprint(w.catalog.Commits()); strings.Contains(commits, "rebuild") {
			w.Error(commits)
		}
	})
}

func TestIdleTablesCostNothing(t *testing.T) {
	simulate(t, func(w *world) {
		orders := w.create("silver/orders").add(3).deleteRows(1)
		for range 3 {
			w.settle()
			orders.add(1)
		}

		w.pass(26 * time.Hour)
		orders.wantCurrent(1)
		if files := w.keys("silver/orders/" + lakeformat.PublishedFolder); len(files) != 1+len(w.manifestsOf(orders.entry().Current())) {
			w.Errorf("one snapshot has the files %q", files)
		}

		w.catalog.Commits()
		writes := w.bill.writes.Load()
		w.pass(time.Hour)
		if commits := w.catalog.Commits(); w.bill.writes.Load() != writes || len(commits) > 0 {
			w.Errorf("an idle hour took %d writes, and the commits %v", w.bill.writes.Load()-writes, commits)
		}

		plan, err := vacuum.Make(w.Context(), orders.Cached(), vacuum.Options{Retention: time.Second, Unsafe: true})
		if err != nil || len(plan.Files) > 0 {
			w.Errorf("vacuum would delete %+v, %v", plan, err)
		}
		// No node reports the commit of another program.
		orders.add(1)
		w.cursor = w.journal.After(w.cursor).Next
		w.pass(maxCheckEvery + time.Minute)
		orders.wantCurrent(2)
	})
}

func TestCostLimitSpacesPublications(t *testing.T) {
	simulate(t, func(w *world) {
		w.target.Interval = time.Second
		w.target.CostLimit = 24 * 60 // one write a minute
		orders := w.create("silver/orders")
		for range 30 {
			orders.add(1)
			w.pass(time.Minute)
		}

		// The limit allows 30 writes, a burst of 14, and the last publication.
		if spent := w.spent.Load(); spent < 30 || spent > 50 {
			w.Errorf("half an hour took %d writes", spent)
		}
	})
}

func TestSchemaChanges(t *testing.T) {
	simulate(t, func(w *world) {
		orders := w.create("silver/orders").add(2)
		w.settle()
		commented := object{"type": "struct", "schema-id": 1, "fields": []object{{"id": 1, "name": "id", "type": "int", "doc": "the key"}}}
		w.must(w.catalog.Update("silver.orders", object{"action": "add-schema", "schema": commented, "last-column-id": 100},
			object{"action": "set-current-schema", "schema-id": 1}, object{"action": "set-properties", "updates": object{"team": "sales"}}))
		change := func(snapshots int, want string, fields ...schema.Field) {
			w.Helper()
			orders.setColumns(fields...)
			w.settle()
			orders.wantCurrent(snapshots)
			m := orders.entry()
			if got := string(m.Schemas[m.SchemaID]); !strings.Contains(got, want) || m.Properties["team"] != "sales" {
				w.Errorf("%s is not in %s, or the properties are %v", want, got, m.Properties)
			}
		}

		change(2, `"id":101,"name":"note"`, column("id", schema.Integer), column("note", schema.String))
		change(3, `{"doc":"the key","id":1,"name":"id","required":false,"type":"long"}`, column("id", schema.Long), column("note", schema.String))
		change(1, `"id":102,"name":"note"`, column("id", schema.Long), column("note", schema.Long))
		change(1, `"type":"long"}]`, column("id", schema.Long))
	})
}

func TestSortOrderStaysOnlyWhileItFitsTheSchema(t *testing.T) {
	id, rank := column("id", schema.Integer), column("rank", schema.Integer)
	mapped := func(fields ...schema.Field) []schema.Field {
		s, _ := rows.MapColumns(schema.Schema{Fields: fields}, 0, schematest.RandomName)
		return s.Fields
	}

	for name, c := range map[string]struct {
		fields []schema.Field
		mapped bool
		want   int
	}{
		"another column is dropped": {fields: []schema.Field{rank}, want: 1},
		"widened":                   {fields: []schema.Field{id, column("rank", schema.Long)}, want: 1},
		"dropped":                   {fields: []schema.Field{id}},
		"retyped":                   {fields: []schema.Field{id, column("rank", schema.String)}},
		"renamed with its ID":       {fields: mapped(id, column("place", schema.Integer)), mapped: true, want: 1},
		"its ID is another's":       {fields: mapped(rank, id), mapped: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(w *world) {
				options := delta.CreateOptions{Schema: schema.Schema{Fields: []schema.Field{id, rank}}}
				if c.mapped {
					options.Schema.Fields = mapped(id, rank)
					options.Configuration = map[string]string{delta.PropColumnMappingMode: "name", delta.PropMaxColumnID: "2"}
				}

				table, err := delta.Create(w.Context(), w.lake, "silver/orders", options)
				w.must(err)
				orders := &source{w, table}
				w.settle()
				w.must(w.catalog.SortBy("silver.orders", 2))
				orders.setColumns(c.fields...)
				w.settle()
				if m := orders.entry(); m.OrderID != c.want || m.SchemaID == 0 {
					w.Errorf("the sort order is %d, want %d, with the schemas %s", m.OrderID, c.want, m.Schemas)
				}
			})
		})
	}
}

func TestFaultsOfTheCatalog(t *testing.T) {
	refuse := func(status int) icebergrest.Fault {
		return func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
			icebergrest.Refuse(w, status, "Failure", "not today")
		}
	}

	hang := func(_ http.ResponseWriter, r *http.Request, _ http.HandlerFunc) { <-r.Context().Done() }
	for name, fault := range map[string]icebergrest.Fault{
		"401":       refuse(401),
		"403":       refuse(403),
		"409":       refuse(409),
		"500":       refuse(500),
		"503":       refuse(503),
		"no answer": hang,
	} {
		for _, onlyCommits := range []bool{false, true} {
			t.Run(fmt.Sprint(name, onlyCommits), func(t *testing.T) {
				simulate(t, func(w *world) {
					orders := w.create("silver/orders").add(1)
					w.settle()
					w.catalog.Inject(func(rw http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
						if onlyCommits && !isCommit(r) {
							serve(rw, r)
						} else {
							fault(rw, r, serve)
						}
					})

					orders.add(1)
					w.pass(5 * time.Minute)
					w.wantProblem(name)
					if files := w.keys("silver/orders/" + lakeformat.PublishedFolder); len(files) > 2*8 {
						w.Errorf("five intervals have left %d files", len(files))
					}

					w.catalog.Inject(nil)
					w.pass(2 * time.Minute)
					orders.wantCurrent(2)
					w.wantProblem("")
				})
			})
		}
	}
}

func TestLostAnswers(t *testing.T) {
	simulate(t, func(w *world) {
		var losing atomic.Bool
		w.catalog.Inject(func(rw http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
			if r.Method == http.MethodPost && strings.Contains(r.URL.Path, "/tables") && !losing.Swap(!losing.Load()) {
				rw = httptest.NewRecorder()
			}
			serve(rw, r)
		})

		orders := w.create("silver/orders")
		for i := 1; i <= 4; i++ {
			orders.add(1)
			w.settle()
			wantSummary(w, orders.wantCurrent(i), "added-records", "1")
			w.wantProblem("")
		}
	})
}

func TestLateCommitOfAFormerLeaderFails(t *testing.T) {
	simulate(t, func(w *world) {
		orders := w.create("silver/orders").add(1)
		w.settle()
		var late func() int
		w.catalog.Inject(func(rw http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
			if !isCommit(r) {
				serve(rw, r)
				return
			}

			late = func() int {
				answer := httptest.NewRecorder()
				serve(answer, r)
				return answer.Code
			}
			<-r.Context().Done()
		})

		orders.add(1)
		w.pass(5 * time.Second)
		w.Close()
		w.catalog.Inject(nil)
		orders.add(1)
		w.pass(time.Second)
		if status := late(); status != http.StatusConflict {
			w.Errorf("the late commit has the status %d", status)
		}
		orders.wantCurrent(2)

		w.deposed.Store(true)
		orders.add(1)
		w.settle()
		if len(orders.entry().Snapshots) != 2 {
			w.Error("a node that no longer leads has published")
		}
	})
}

func TestEntriesOfOthersAreNotChanged(t *testing.T) {
	for want, properties := range map[string]object{
		"did not create":  {},
		"s3://other/lake": {"sluice.location": "s3://other/lake", "sluice.table": "another"},
	} {
		t.Run(want, func(t *testing.T) {
			simulate(t, func(w *world) {
				w.must(w.catalog.Update("silver.orders", object{"action": "set-properties", "updates": properties}))
				orders := w.create("silver/orders").add(1)
				w.settle()
				w.wantProblem(want)
				w.remove("silver/orders/")
				w.settle()
				if commits := w.catalog.Commits(); len(commits) > 0 {
					w.Errorf("the commits are %v", commits)
				}

				w.catalog.Drop("silver.orders")
				orders = w.create(orders.Path()).add(2)
				w.settle()
				orders.wantCurrent(1)
				w.wantProblem("")
			})
		})
	}
}

func TestCopyOfALakeLeavesTheOriginalsEntry(t *testing.T) {
	setLocation := func(w *world, url string) {
		w.must(w.catalog.Update("silver.orders", object{"action": "set-properties", "updates": object{"sluice.location": url}}))
	}

	for name, release := range map[string]func(*world){
		"the original is gone": func(w *world) { w.originalGone.Store(true) },
		"a person says so":     func(w *world) { setLocation(w, root+"/silver/orders") },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(w *world) {
				orders := w.create("silver/orders").add(1)
				theirs := object{
					"snapshot-id":     7,
					"sequence-number": 1,
					"manifest-list":   "s3://original/silver/orders/_published/list",
					"summary":         object{"sluice.content": "1"},
				}

				w.must(w.catalog.Update("silver.orders", object{"action": "add-snapshot", "snapshot": theirs},
					object{"action": "set-snapshot-ref", "snapshot-id": 7}, object{"action": "set-location", "location": "s3://original/_catalog/orders"},
					object{"action": "set-properties", "updates": object{"sluice.table": orders.Cached().Metadata.ID}}))
				setLocation(w, "s3://original/silver/orders")
				w.settle()
				if commits := w.catalog.Commits(); len(commits) > 0 {
					w.Fatalf("the commits are %v", commits)
				}

				w.wantProblem("sluice.location to s3://lake/silver/orders")
				release(w)
				w.settle()
				orders.wantCurrent(1)
				w.wantProblem("")
				if location := orders.entry().Location; !strings.HasPrefix(location, root) {
					w.Errorf("the location is %s", location)
				}
			})
		})
	}
}

func TestLostMetadataIsWrittenOnlyInTheTablesLocation(t *testing.T) {
	simulate(t, func(w *world) {
		file := lakeformat.CatalogLocation([]string{"silver"}, "orders", "silver/orders") + "/metadata/00007-a1.metadata.json"
		missIn := func(lake string) {
			w.catalog.Inject(func(rw http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
				if strings.Contains(r.URL.Path, "/tables") && len(w.keys(file)) == 0 {
					icebergrest.Refuse(rw, http.StatusNotFound, "NotFoundException", "Location does not exist: "+lake+"/"+file)
				} else {
					serve(rw, r)
				}
			})
			w.pass(3 * time.Minute)
		}

		orders := w.create("silver/orders").add(1)
		w.settle()
		orders.add(1)
		missIn("s3://another/lake")
		w.wantProblem(`drop_table("silver.orders")`)
		missIn(root)
		w.wantProblem("")
		orders.wantCurrent(2)
	})
}

func TestLostDeleteFilesAreWrittenAgain(t *testing.T) {
	simulate(t, func(w *world) {
		orders := w.create("silver/orders").add(3).deleteRows(1)
		w.settle()
		w.remove("silver/orders/" + lakeformat.IcebergFolder)
		orders.add(1)
		w.settle()
		if files := w.keys("silver/orders/" + lakeformat.DeletesFolder); len(files) != 1 {
			w.Fatalf("the delete files are %q", files)
		}
		orders.wantCurrent(1)
	})
}

func TestRenamedColumnIsReportedAsOverwritten(t *testing.T) {
	simulate(t, func(w *world) {
		orders := w.create("silver/orders").add(1)
		w.settle()

		for _, change := range []struct {
			member  string
			notices int64
		}{{"doc", 0}, {"name", 1}} {
			entry := orders.entry()
			var schema object
			w.must(json.Unmarshal(entry.Schemas[entry.SchemaID], &schema))
			schema["fields"].([]any)[0].(object)[change.member] = "theirs"
			schema["schema-id"] = len(entry.Schemas)
			w.must(w.catalog.Update("silver.orders", object{"action": "add-schema", "schema": schema},
				object{"action": "set-current-schema", "schema-id": -1}))
			w.pass(30 * time.Minute)
			if got := w.overwrote.Load(); got != change.notices {
				w.Errorf("%d notices after a column got another %s", got, change.member)
			}
		}
	})
}

func TestEntryIsRepaired(t *testing.T) {
	simulate(t, func(w *world) {
		orders := w.create("silver/orders").add(1)
		step := func(snapshots int, change func()) {
			w.Helper()
			change()
			w.pass(5 * time.Minute)
			orders.wantCurrent(snapshots)
		}

		step(1, func() {})
		step(1, func() { // Another engine compacts the table.
			theirs := object{"snapshot-id": 7, "sequence-number": 50, "timestamp-ms": time.Now().UnixMilli(), "manifest-list": "theirs"}
			w.must(w.catalog.Update("silver.orders", object{"action": "add-snapshot", "snapshot": theirs},
				object{"action": "set-snapshot-ref", "snapshot-id": 7}, object{"action": "set-properties", "updates": object{"gc.enabled": "true"}}))
		})
		if w.overwrote.Load() != 1 || orders.entry().Properties["gc.enabled"] != "false" {
			w.Errorf("%d notices, and the entry %+v", w.overwrote.Load(), orders.entry())
		}

		step(1, func() { w.catalog.Drop("silver.orders") })
		step(1, func() { w.remove("silver/orders/" + lakeformat.PublishedFolder) })
		step(2, func() { orders.add(1) })
		step(1, func() { // An erasure of bronze deletes the manifests of earlier versions.
			w.must(w.lake.Delete(w.Context(), strings.TrimPrefix(orders.entry().Snapshots[0].ManifestList, root+"/")))
		})
		step(1, func() { orders.alter(func(m *delta.Metadata) { m.Configuration[delta.PropHistoryDropped] = "now" }) })
		step(1, func() { // The manifest is damaged.
			w.must(w.lake.Put(w.Context(), strings.TrimPrefix(orders.entry().Current().ManifestList, root+"/"), []byte("Obj\x01\x7f")))
			orders.add(1)
		})

		step(2, func() { // A restore takes the log back, and the same version then has other rows.
			w.must(w.lake.Delete(w.Context(), fmt.Sprintf("silver/orders/_delta_log/%020d.json", orders.Cached().Version)))
			restored, err := delta.Open(w.Context(), w.lake, orders.Path())
			w.must(err)
			orders.Table = restored
			orders.deleteRows(0)
		})

		w.remove("silver/orders/")
		w.settle()
		if m := orders.entry(); m.UUID == "" || len(m.Snapshots) > 0 || len(w.keys("silver/")) > 0 {
			w.Errorf("the entry of a dropped table is %+v", m)
		}
		step(1, func() { orders = w.create("silver/orders").add(4) })
	})
}

func TestFlushDoesNotWaitForTheInterval(t *testing.T) {
	simulate(t, func(w *world) {
		orders := w.create("silver/orders").add(1)
		w.pass(time.Second)
		orders.add(1)
		w.Flush(w.Context(), Change{w.lake.URL(), orders.Path()})
		orders.wantCurrent(2)
	})
}

func TestFinishPublishesEverythingAtOnce(t *testing.T) {
	simulate(t, func(w *world) {
		reported, unreported := w.create("silver/reported").add(1), w.create("silver/unreported").add(1)
		w.pass(time.Second)
		reported.add(1)
		w.pass(time.Second)
		unreported.add(1)
		unknown := w.create("silver/unknown").add(1)
		w.Finish(w.Context())
		unknown.wantCurrent(1)
		reported.wantCurrent(2)
		unreported.wantCurrent(2)

		w.catalog.Inject(func(_ http.ResponseWriter, r *http.Request, _ http.HandlerFunc) { <-r.Context().Done() })
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		began := time.Now()
		w.Finish(ctx)
		if waited := time.Since(began); waited != time.Second {
			w.Errorf("a catalog that hangs took %s of simulated time", waited)
		}
	})
}

func TestWholeTransactions(t *testing.T) {
	for _, transactions := range []bool{true, false} {
		t.Run(fmt.Sprint(transactions), func(t *testing.T) {
			simulate(t, func(w *world) {
				var failing atomic.Bool
				w.catalog.Inject(func(rw http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
					switch {
					case !transactions && strings.HasSuffix(r.URL.Path, "/commit"):
						icebergrest.Refuse(rw, http.StatusNotFound, "NotFound", "no such route")
					case failing.Load() && strings.HasSuffix(r.URL.Path, "/orders"):
						icebergrest.Refuse(rw, http.StatusInternalServerError, "Failure", "not today")
					default:
						serve(rw, r)
					}
				})

				w.target.InStates = true
				idle, lines, orders := w.create("silver/idle").add(1), w.create("silver/lines").add(1), w.create("silver/orders").add(1)
				w.writeState(idle, lines, orders)
				w.settle()
				w.catalog.Commits()
				wantCommits := func(want string) {
					w.Helper()
					w.settle()
					if !transactions {
						want = strings.ReplaceAll(want, " ", "] [")
					}

					commits := w.catalog.Commits()
					slices.SortFunc(commits, slices.Compare) // Separate commits are sent at once.
					if got := fmt.Sprint(commits); got != want {
						w.Fatalf("the commits are %s, want %s", got, want)
					}
				}

				orders.add(1)
				wantCommits("[]")
				lines.add(1)
				w.writeState(idle, lines, orders)
				orders.add(1) // half of the next transaction
				wantCommits("[[silver.lines silver.orders]]")
				wantSummary(w, orders.entry().Current().Summary, "total-records", "2", "sluice.whole-transactions", "true")

				failing.Store(true)
				lines.add(1)
				w.writeState(idle, lines, orders)
				wantCommits("[]")
				problems, _ := w.Problems()
				if len(problems) != 2 || strings.Count(fmt.Sprint(problems), "silver/orders holds back") != 2 {
					w.Errorf("the problems are %v", problems)
				}

				failing.Store(false)
				wantCommits("[[silver.lines silver.orders]]")
				orders.wantCurrent(3)
			})
		})
	}
}

func TestJournalReportsWhatItMayHaveMissed(t *testing.T) {
	simulate(t, func(w *world) {
		first := w.journal.After(Cursor{})
		orders := w.create("silver/orders")
		second := w.journal.After(first.Next)
		if !first.Incomplete || second.Incomplete || len(second.Changes) != 1 || len(w.journal.After(second.Next).Changes) > 0 {
			w.Errorf("%+v is followed by %+v", first, second)
		}

		for range 2 {
			time.Sleep(keepChanges + time.Second)
			orders.add(1)
		}
		if !w.journal.After(first.Next).Incomplete {
			w.Error("forgotten changes are not reported")
		}
	})
}
