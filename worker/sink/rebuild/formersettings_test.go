package rebuild

import (
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// formerSettingsV1 is what version 1 stores. Every later release must read it.
const formerSettingsV1 = `{"version":1,"connector":"c","rebuilds":0,` +
	`"settings":{"topic.override.t.silver.filter":{"before":"a","after":null},` +
	`"topic.override.t.silver.keys":{"before":null,"after":"code"}}}`

func TestSettingsBeforeRebuild(t *testing.T) {
	const filter, keys, salt = "topic.override.t.silver.filter", "topic.override.t.silver.keys", "topic.override.t.silver.columns.mask.salt"
	ctx, lake := t.Context(), mem.New("lake")
	table, err := delta.Create(ctx, lake, "t", delta.CreateOptions{
		Schema: schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}})
	if err != nil {
		t.Fatal(err)
	}

	c := cluster.Connector{Name: "c", Config: map[string]string{filter: "a"}}
	patch := apitypes.ConfigPatch{filter: nil, keys: new("code"), salt: new("pepper")}
	if err := saveFormerSettings(ctx, table.Cached(), c, patch); err != nil {
		t.Fatal(err)
	}
	if text, err := lake.Get(ctx, "t/"+formerSettingsObject); string(text) != formerSettingsV1 {
		t.Fatalf("stored %s, %v", text, err)
	}

	// A setting that somebody has changed since is not taken back.
	c.Config = apitypes.Patched(c.Config, patch)
	c.Config[keys] = "mail"
	changes, err := readFormerSettings(ctx, table.Cached(), c)
	expect.NoError(t, err)
	if len(changes) != 1 || *changes[filter].Before != "a" {
		t.Errorf("takes back %v, %v", changes, err)
	}

	commit := table.NewCommit(table.Cached())
	commit.Progress("sluice-anew/anew-1", -1, 1)
	if out := commit.Do(ctx); out.Kind != delta.Committed {
		t.Fatal(out.Err)
	}
	expect.Equal(t, len(expect.Must(readFormerSettings(ctx, table.Cached(), c))), 0)
}
