package eventstores

import (
	"context"
	"testing"
	"time"

	"sluice.io/sluice/api/events"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

// tableWithTxns creates a table whose versions 1 to 3 are empty, except that the first has some txns. Only the last is left in the log.
func tableWithTxns(t *testing.T, lake objstore.Bucket, path string, txns map[string]int64) {
	t.Helper()
	ctx := t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	columns := schema.Schema{Fields: []schema.Field{{Name: "x", Type: schema.Of(schema.Long), Nullable: true}}}
	table, err := delta.Create(ctx, lake, path, delta.CreateOptions{Schema: columns})
	must(table, err)

	for _, step := range []map[string]int64{txns, {"a": 1}, {"b": 1}} {
		c := table.NewCommit(table.Cached())
		for app, version := range step {
			c.Progress(app, -1, version)
		}
		must(nil, c.Do(ctx).Err)
	}

	must(table.Checkpoint(ctx, table.Cached(), delta.CheckpointOptions{}))
	plan, err := table.PlanCleanup(ctx, table.Cached(), time.Now().AddDate(1, 0, 0))
	must(plan, err)
	must(table.Cleanup(ctx, plan))
}

// If the last version that a read model has merged has expired, the model has only the events that its task has passed.
func TestReadModelWhoseVersionExpired(t *testing.T) {
	const template, task = "silver/t.${table}", "sluice/s/silver/silver/t.${table}"
	for name, c := range map[string]struct {
		progress map[string]int64
		next     int64 // the first offset that the model lacks
	}{
		"the task is behind":     {map[string]int64{task: 1, task + "#offset:t:0": 5}, 5},
		"the task has caught up": {map[string]int64{task: 3}, 9},
		"nothing is known":       {map[string]int64{task: 1}, 0},
	} {
		lake := mem.New("lake")
		c.progress["sluice/s/t/0"] = 9
		tableWithTxns(t, lake, "bronze/t", c.progress)
		tableWithTxns(t, lake, "silver/t.order", map[string]int64{"sluice/s/bronze/t": 1})
		s := &Stores{tables: sql.NewTables(func(context.Context) (objstore.Bucket, error) { return lake, nil })}
		for offset := range int64(10) {
			got, err := s.merged(t.Context(), &config.EventStore{Name: "s", Topic: "t"}, events.Place{Offset: offset}, "bronze/t",
				"silver/t.order", template, &arrival{})
			if err != nil || got != (offset < c.next) {
				t.Errorf("%s: offset %d is merged: %t, %v", name, offset, got, err)
			}
		}
	}
}
