package controlplane_test

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/controlplane/controlplanetest"
)

func TestTableWithAnUnreadableLogKeepsItsNameAndHidesNoOther(t *testing.T) {
	t.Parallel()
	lake := mem.New("lake")
	p := controlplanetest.NewPipeline(t, lake)
	p.AddSink("sink", "silver/${topic}", "shop.orders", "crm.orders", "crm.people")
	p.AddSink("split", "silver/split.${table}", "all")
	columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
	silver := delta.CreateOptions{Schema: columns, Configuration: map[string]string{"sluice.keys": `["id"]`}}
	for _, path := range []string{"silver/shop.orders", "silver/crm.orders", "silver/crm.people", "bronze/all", "silver/split.items"} {
		if _, err := delta.Create(t.Context(), lake, path, silver); err != nil {
			t.Fatal(err)
		}
	}

	for _, path := range []string{"silver/shop.orders", "bronze/all"} {
		if err := lake.Put(t.Context(), path+"/_delta_log/00000000000000000001.json", []byte("{damaged\n")); err != nil {
			t.Fatal(err)
		}
	}

	tables, err := p.Answers.SelectTables(t.Context(), apitypes.TableFilter{})
	if err != nil {
		t.Fatal(err)
	}

	var paths []string
	health := map[string]string{}
	for _, table := range tables {
		paths = append(paths, table.Path)
		health[table.Path] = table.Health
	}

	want := map[string]string{
		"bronze/all":         "failed",
		"silver/shop.orders": "failed",
		"silver/crm.orders":  "ok",
		"silver/crm.people":  "ok",
		"silver/split.items": "ok",
	}
	if d := cmp.Diff(want, health); d != "" {
		t.Error(d)
	}

	expect.Equal(t, []string{tables[0].Lake, tables[0].Kind, tables[0].Connector}, []string{lake.URL(), "bronze", "split"})
	expect.Contains(t, tables[0].HealthReason, "sluice table fsck")

	if path, err := (sql.Names{}).Resolve([]string{"orders"}, paths); !errors.Is(err, sql.ErrName) {
		t.Errorf("an ambiguous name stands for %q: %v", path, err)
	}
}
