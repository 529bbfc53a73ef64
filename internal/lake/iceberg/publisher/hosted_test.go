package publisher

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

const tableBucket = "arn:aws:s3tables:eu-west-1:111122223333:bucket/shop"

func (w *world) useS3Tables() {
	w.useCopies()
	w.target.Destination.Catalog.URL += "?warehouse=" + tableBucket
}

func TestCompactionIsTurnedOffForNewEntries(t *testing.T) {
	for status, want := range map[int]int64{http.StatusOK: 1, http.StatusForbidden: 1, http.StatusTooManyRequests: 2} {
		simulate(t, func(w *world) {
			w.useS3Tables()
			var requests atomic.Int64
			w.catalog.Inject(func(rw http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
				if r.Method != http.MethodPut {
					serve(rw, r)
					return
				}

				expect.Equal(t, r.URL.EscapedPath(),
					"/tables/arn%3Aaws%3As3tables%3Aeu-west-1%3A111122223333%3Abucket%2Fshop/silver/orders/maintenance/icebergCompaction")
				expect.Equal(t, string(expect.Must(io.ReadAll(r.Body))), `{"value":{"status":"disabled"}}`)
				if requests.Add(1) == 1 {
					rw.WriteHeader(status)
				}
				expect.Must(io.WriteString(rw, "{}"))
			})

			orders := w.create("silver/orders").add(1)
			w.pass(10 * time.Minute)
			w.Close()
			orders.add(1)
			w.settle()

			orders.wantCurrent(2)
			expect.Equal(t, requests.Load(), want, status)
		})
	}
}

func TestNewEntriesOfS3TablesHaveLowerCaseNames(t *testing.T) {
	simulate(t, func(w *world) {
		id, zip := column("userId", schema.Integer), column("zipCode", schema.String)
		homes := schema.Field{Name: "Homes", Type: schema.ArrayOf(schema.StructOf(zip)), Nullable: true}
		w.useCopies()
		old := w.create("silver/old").setColumns(id).add(1)
		w.settle()

		w.useS3Tables()
		users := w.create("silver/users").setColumns(id).add(1)
		w.settle()
		old.setColumns(id, homes)
		users.setColumns(id, homes)
		w.settle()
		users.deleteRows(0)
		w.settle()

		users.wantCurrent(3) // Changed field IDs would have ended the history.
		schemas := fmt.Sprintf("%s", users.entry().Schemas)
		expect.Contains(t, schemas, "zipcode")
		expect.Equal(t, schemas, strings.ToLower(schemas))
		expect.Contains(t, users.entry().Properties["schema.name-mapping.default"], "zipCode")
		expect.Contains(t, fmt.Sprintf("%s", old.entry().Schemas), "zipCode")

		home := schema.Field{Name: "home", Type: schema.StructOf(zip), Nullable: true}
		colliding := w.create("silver/colliding").setColumns(home, column("home.zipcode", schema.String))
		w.settle()
		w.wantProblem(`"home.zipCode" and "home.zipcode"`)
		expect.Equal(t, colliding.entry().UUID, "")
	})
}

// refuseRemovals makes the catalog refuse the commits that remove snapshots and name the table orders.
func (w *world) refuseRemovals(status int) {
	w.catalog.Inject(func(rw http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
		body := expect.Must(io.ReadAll(r.Body))
		if bytes.Contains(body, []byte("remove-snapshots")) && bytes.Contains(body, []byte(`"orders"`)) {
			icebergrest.Refuse(rw, status, "Refused", "the platform expires snapshots")
			return
		}

		r.Body = io.NopCloser(bytes.NewReader(body))
		serve(rw, r)
	})
}

func TestRowsArriveAlthoughTheExpiryIsRefused(t *testing.T) {
	for i, status := range []int{http.StatusBadRequest, http.StatusForbidden, http.StatusNotAcceptable, http.StatusNotImplemented} {
		simulate(t, func(w *world) {
			if i < 2 {
				w.useCopies()
			}
			w.target.InStates = i%2 == 0
			w.refuseRemovals(status)

			var reporter notice.List
			orders, items := w.create("silver/orders"), w.create("silver/items")
			change := func() {
				w.writeState(orders.add(2), items.add(1))
				w.settle()
				w.wantProblem("")
				Status{Complete: true, Remarks: w.observations().remarks}.Post("shop", &reporter)
			}

			change()
			orders.setInEntry("history.expire.max-snapshot-age-ms", "0")
			items.setInEntry("history.expire.max-snapshot-age-ms", "0")
			change()
			change()
			w.pass(2 * time.Hour)
			orders.wantCurrent(3)
			items.wantCurrent(1)
			expect.Contains(t, fmt.Sprint(reporter.All()), "old snapshots of 1 of this connector's tables, such as silver.orders")
			expect.Equal(t, reporter.All()[0].NeedsAttention(), true)

			if !w.target.InStates {
				expect.Equal(t, orders.eraseFirstFile().KeepsSnapshots, true)
				expect.Equal(t, items.eraseFirstFile().KeepsSnapshots, false)
				orders.wantCurrent(4)
			}

			w.catalog.Inject(nil)
			change()
			orders.wantCurrent(1)
			expect.Equal(t, len(reporter.All()), 0)
		})
	}
}

func TestAnErasureMayMeetTheFirstRefusal(t *testing.T) {
	simulate(t, func(w *world) {
		w.refuseRemovals(http.StatusBadRequest)
		orders := w.create("silver/orders").add(1).add(2)
		w.settle()
		expect.Equal(t, orders.eraseFirstFile().KeepsSnapshots, true)
	})
}

func TestAnotherTableOrCatalogIsNoVanishedEntry(t *testing.T) {
	for _, copies := range []bool{false, true} {
		simulate(t, func(w *world) {
			if copies {
				w.useCopies()
			}
			orders := w.create("silver/orders").add(1)
			w.settle()

			w.target.Destination.Catalog.URL += "?warehouse=another"
			w.catalog.Drop("silver.orders")
			w.settle()
			orders.wantCurrent(1)

			for _, dropsEntry := range []bool{false, true} {
				w.remove("silver/orders/")
				if dropsEntry {
					w.catalog.Drop("silver.orders")
					w.settle()
				}

				orders = w.create("silver/orders").add(2).add(1)
				w.settle()
				orders.wantCurrent(1)
			}

			expect.Equal(t, w.raised.Load(), nil)
		})
	}
}

func TestAVanishedEntryNeedsAttention(t *testing.T) {
	for i := range 4 {
		simulate(t, func(w *world) {
			if i < 2 {
				w.useCopies()
			}
			orders := w.create("silver/orders").add(1)
			w.settle()
			w.create("silver/items").add(1)
			w.settle()
			expect.Equal(t, w.raised.Load(), nil)

			if i%2 == 0 { // The next leader finds it.
				w.Close()
			}
			w.catalog.Drop("silver.orders")
			w.pass(maxCheckEvery)
			orders.wantCurrent(1)

			raised := w.raised.Swap(nil)
			expect.Contains(t, fmt.Sprint(raised), "no longer had silver.orders")
			expect.Equal(t, raised.Kind, "catalog-disturbed")
			expect.Equal(t, raised.Effect(), notice.Connector)

			orders.add(1)
			w.settle()
			expect.Equal(t, w.raised.Load(), nil)
		})
	}
}
