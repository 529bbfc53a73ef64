package restorenote

import (
	"testing"

	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheNoteShowsWhatTheBackupHides(t *testing.T) {
	t.Parallel()
	lake := mem.New("backup")
	if got := Of(t.Context(), lake); got != warning+" The backup has none." {
		t.Error(got)
	}

	err := mirrorstate.Save(t.Context(), lake, "shop", mirrorstate.State{Connectors: []mirrorstate.Connector{
		{Name: "shop", Target: cluster.TargetRunning, Config: map[string]string{"table.exclude.list": "public.cards", "database.user": "app"}},
		{
			Name:   "shop-lake",
			Target: cluster.TargetRunning,
			Config: map[string]string{
				"silver.columns.mask":      "email",
				"silver.columns.mask.salt": "pepper",
				"silver.columns.exclude":   "",
			},
		},
	}})
	if err != nil {
		t.Fatal(err)
	}

	err = lake.Put(t.Context(), lakeformat.Clusters+"c.json",
		[]byte(`{"version":1,"cluster":"c","connectors":[{"name":"crm","target":"RUNNING","config":{"silver.columns.include":"id"}}]}`))
	if err != nil {
		t.Fatal(err)
	}

	const want = warning + ` The backup has only these:
  shop: table.exclude.list=public.cards
  shop-lake: silver.columns.mask=email
  crm: silver.columns.include=id`
	if got := Of(t.Context(), lake); got != want {
		t.Error(got)
	}
}

func TestConnectorsWithAnotherLakeAreNamed(t *testing.T) {
	t.Parallel()
	lake := mem.New("lake")
	expect.NoError(t, lake.Put(t.Context(), lakeformat.Clusters+"c.json", []byte(`{"version":1,"cluster":"c","connectors":[
		{"name":"crm","target":"RUNNING","config":{"lake.url":"s3://other/lake"}},
		{"name":"shop","target":"RUNNING","config":{"lake.url":"file:///lake/"}},
		{"name":"web","target":"RUNNING","config":{"topics":"clicks"}}]}`)))

	expect.Equal(t, OtherLakes(t.Context(), lake, "/lake"), []string{"connector crm has its tables in s3://other/lake. Back up that lake too"})
}
