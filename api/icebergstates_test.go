package api

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

// stateCatalog is an Iceberg catalog over the tables of the sink shop. ana may read all but silver/salaries, and bob only gold/report.
type stateCatalog struct {
	*testing.T
	world  *world
	states consistent.Store
	newest *consistent.Object
	tables map[string]*delta.Table
	// sinks are the sinks that currently set transactions.source.
	sinks []consistent.Store
	audit bytes.Buffer
}

func newStateCatalog(t *testing.T) *stateCatalog {
	b := mem.New("lake")
	c := &stateCatalog{
		T:      t,
		world:  newWorld(t, nil),
		states: consistent.Store{Lake: b, Connector: "shop"},
		newest: &consistent.Object{Connector: "shop"},
		tables: map[string]*delta.Table{},
	}

	c.sinks = []consistent.Store{{Lake: b, Connector: "without-states"}, c.states}
	sc := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
	for _, path := range []string{"silver/orders", "silver/lines", "silver/salaries", "gold/report"} {
		table, err := delta.Create(t.Context(), b, path, delta.CreateOptions{Schema: sc})
		c.must(err)
		c.tables[path] = table
	}

	g, _ := guardOf(t, "ana bob", "roles: {reader: ['*']}\ndata: {silver/orders: [ana], silver/lines: [ana], gold/report: [ana, bob]}")
	c.world.server.Protect(g, slog.New(slog.NewTextHandler(&c.audit, nil)))
	lake := icebergLake{b, sql.NewTables(func(context.Context) (objstore.Bucket, error) { return b, nil })}
	c.world.server.IcebergWithStates(lake, func(context.Context) ([]consistent.Store, error) { return c.sinks, nil }, nil, 0)
	return c
}

func (c *stateCatalog) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// commit adds a version to every table.
func (c *stateCatalog) commit() {
	for _, t := range c.tables {
		commit := t.NewCommit(t.Cached())
		commit.SetMetadata(t.Cached().Metadata.Clone())
		c.must(commit.Do(c.Context()).Err)
	}
}

// publish writes a state with the newest versions of the silver tables, except for those that are being copied.
func (c *stateCatalog) publish(copied ...string) {
	state := consistent.State{Time: time.Now(), Tables: map[string]consistent.Table{}}
	missing := map[string]string{}
	for path, t := range c.tables {
		if slices.Contains(copied, path) {
			missing[path] = "it is being copied"
		} else if strings.HasPrefix(path, "silver/") {
			state.Tables[path] = consistent.Table{ID: t.Cached().Metadata.ID, Version: t.Cached().Version}
		}
	}

	c.newest = c.newest.Next(state, missing)
	c.must(c.states.Write(c.Context(), c.newest))
}

// versions returns the Delta versions of the snapshots of a table in the catalog at an address.
func (c *stateCatalog) versions(address, path string) (versions []string) {
	c.Helper()
	r := c.world.send("GET", address+"/v1/namespaces/"+strings.Replace(path, "/", "/tables/", 1), "", "Authorization: Bearer ana")
	var answer struct {
		Metadata struct {
			Snapshots []struct{ Summary map[string]string }
		}
	}
	if json.Unmarshal(r.Body.Bytes(), &answer) != nil || r.Code != 200 {
		c.Fatalf("%s at %s: %d %s", path, address, r.Code, r.Body)
	}

	for _, s := range answer.Metadata.Snapshots {
		versions = append(versions, s.Summary["delta.version"])
	}
	return versions
}

func (c *stateCatalog) wantVersion(address, path string, want int) {
	c.Helper()
	if got := c.versions(address, path); got[len(got)-1] != fmt.Sprint(want) {
		c.Errorf("%s at %s has the versions %q, want %d last", path, address, got, want)
	}
}

func TestIcebergServesEachTableAtItsNewestState(t *testing.T) {
	t.Parallel()
	c := newStateCatalog(t)
	c.wantVersion("/iceberg", "silver/orders", 0)
	c.commit()
	c.publish()
	c.commit()
	c.publish("silver/lines")
	c.commit()
	c.wantVersion("/iceberg", "silver/orders", 2)
	c.wantVersion("/iceberg", "silver/lines", 1)
	c.wantVersion("/iceberg", "gold/report", 3)
	c.wantVersion("/iceberg/at/shop/1", "silver/orders", 1)
	c.wantVersion("/iceberg/at/shop/1", "silver/lines", 1)
	c.wantVersion("/iceberg/at/shop/2", "silver/orders", 2)
	c.must(c.states.Lake.Delete(t.Context(), "_sluice/states/shop/00000000000000000001.json"))
	c.wantVersion("/iceberg/at/shop/1", "silver/lines", 1) // It is still the last state that had this table.

	sinks := c.sinks
	c.sinks = nil
	c.wantVersion("/iceberg", "silver/orders", 3)
	c.sinks = sinks
	c.wantVersion("/iceberg", "silver/orders", 2)
	c.must(c.states.Lake.Put(t.Context(), "_sluice/states/shop/00000000000000000003.json", []byte("damaged")))
	c.wantVersion("/iceberg", "silver/lines", 3)
}

func TestIcebergHasAnEarlierStateForTransactionsThatBeganBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStateCatalog(t)
		for n := 1; n <= 28; n++ {
			time.Sleep(time.Second)
			c.commit()
			if n%4 == 0 {
				c.publish()
			}
		}

		if got := c.versions("/iceberg", "silver/orders"); !slices.Equal(got, []string{"16", "28"}) {
			t.Errorf("the snapshots have the versions %q", got)
		}
	})
}

func TestIcebergAtOneState(t *testing.T) {
	t.Parallel()
	c := newStateCatalog(t)
	c.publish("silver/lines")
	c.tables["silver/orders"].Cached().Metadata.ID = "of a table that was deleted"
	c.publish()
	const (
		tables = "/v1/namespaces/silver/tables"
		fix    = "sluice connector state shop"
	)

	for _, x := range []struct {
		request, caller  string
		status, refusals int
		want             []string
	}{
		{"GET /shop/1/v1/config", "ana", 200, 0, []string{"endpoints"}},
		{"GET /shop/1/v1/namespaces", "ana", 200, 0, []string{`{"namespaces":[["silver"]]}`}},
		{"GET /shop/1" + tables, "ana", 200, 0, []string{`[{"name":"orders","namespace":["silver"]}]`}},
		{"HEAD /shop/1" + tables + "/orders", "ana", 204, 0, nil},
		{"HEAD /shop/1" + tables + "/lines", "ana", 404, 0, nil},
		{"GET /shop/1" + tables + "/lines", "ana", 400, 0, []string{"BadRequestException", "because it is being copied", fix}},
		{"GET /shop/1/v1/namespaces/gold/tables/report", "ana", 400, 0, []string{"is not in state 1", "through the catalog /iceberg"}},
		{"GET /shop/2" + tables + "/orders", "ana", 400, 0, []string{"the table was recreated", fix}},
		{"GET /shop/3" + tables + "/orders", "ana", 400, 0, []string{"has no state 3", "expires", fix}},
		{"GET /shop/newest/v1/namespaces", "ana", 400, 0, []string{"is not the number of a state", fix}},
		{"GET /other/1/v1/namespaces", "ana", 400, 0, []string{"connector other has no state 1"}},
		{"GET /shop/v1/config", "ana", 404, 0, []string{"/iceberg/at/CONNECTOR/NUMBER"}},
		{"GET /shop/1" + tables + "/salaries", "ana", 404, 1, []string{"NoSuchTableException"}},
		{"GET /shop/1" + tables + "/orders", "bob", 400, 1, []string{"has no state 1"}},
		{"DELETE /shop/1" + tables + "/orders", "ana", 403, -1, []string{"read-only"}},
		{"GET /shop/1" + tables + "/orders", "nobody", 401, -1, nil},
	} {
		c.audit.Reset()
		method, path, _ := strings.Cut(x.request, " ")
		r := c.world.send(method, "/iceberg/at"+path, "", "Authorization: Bearer "+x.caller)
		isMissing := func(text string) bool { return !strings.Contains(r.Body.String(), text) }
		if r.Code != x.status || slices.ContainsFunc(x.want, isMissing) {
			t.Errorf("%s by %s: %d %s", x.request, x.caller, r.Code, r.Body)
		}
		if x.refusals >= 0 && strings.Count(c.audit.String(), "msg=refused") != x.refusals {
			t.Errorf("%s by %s: the audit log has %q", x.request, x.caller, &c.audit)
		}
	}
}
