package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/file"
)

// The store that is rebuilt has rebuildVersions events of each customer. A request appends rebuildBatch events.
const rebuildVersions, rebuildBatch = 10, 100

// rebuild measures the time from a change of the model until the new read model has replaced the old one.
func rebuild(ctx context.Context, addr, dir string, o Options) (err error) {
	customers := max(o.BacklogEvents/rebuildVersions/rebuildBatch, 1) * rebuildBatch
	events := customers * rebuildVersions
	n, life, stop, err := startNode(ctx, addr, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()

	select {
	case <-n.Ready():
	case <-life.Done():
		return nil
	}

	change := func(column string) error {
		return put(ctx, n.URL()+"/connectors/rebuild/config", map[string]string{
			"connector.class":   "EventStore",
			"events.partitions": "1",
			"events.model": `{customer: {events: {Created: {set: "{'name': data.name, 'email': data.email}"},
				Changed: {set: "{'` + column + `': int(data.n)}"}}}}`,
		})
	}
	if err := change("n"); err != nil {
		return err
	}
	if err := fillStore(ctx, n.URL()+"/sluice/v1/events/rebuild/commands", customers); err != nil {
		return err
	}

	if o.Profile != "" {
		end, err := cpuProfile(o.Profile + "-rebuild.prof")
		if err != nil {
			return err
		}
		defer end()
	}

	var took []time.Duration
	for _, column := range []string{"a", "b", "c", "d"} {
		began := time.Now()
		if err := change(column); err != nil {
			return err
		}
		if err := awaitColumn(life, filepath.Join(dir, "lake"), "silver/rebuild.customer", column); err != nil {
			return err
		}
		took = append(took, time.Since(began))
	}

	took = took[1:] // during the first one, the last events reach bronze and the event table
	slices.Sort(took)
	fmt.Fprintf(o.Out, "read model: rebuilt from %d events of %d aggregates in %.1f s (median of 3): %.0f events/s\n", events, customers,
		took[1].Seconds(), float64(events)/took[1].Seconds())
	return nil
}

// fillStore appends one event for each customer, then the next one for each, and so on.
func fillStore(ctx context.Context, url string, customers int) error {
	var entries []map[string]any
	for version := range int64(rebuildVersions) {
		e := storeEvent(version)
		if version == 0 {
			e.Type = "Created"
		}

		list := []map[string]any{{"event_type": e.Type, "event_data": e.Data}}
		for id := range customers {
			entries = append(entries, map[string]any{"aggregate_type": "customer", "aggregate_id": fmt.Sprint(id), "events": list})
			if len(entries) < rebuildBatch {
				continue
			}
			if err := post(ctx, http.DefaultClient, url, entries, http.Header{}); err != nil {
				return err
			}
			entries = entries[:0]
		}
	}

	return nil
}

// awaitColumn waits until a table has a column.
func awaitColumn(ctx context.Context, lake, path, column string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()

	b, err := file.Open(lake)
	if err != nil {
		return err
	}

	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		t, err := delta.Open(ctx, b, path)
		if !errors.Is(err, delta.ErrNotTable) && (err != nil || t.Cached().Schema().Index(column) >= 0) {
			return err
		}
	}

	return fmt.Errorf("wait for column %s of %s: %w", column, path, ctx.Err())
}
