package coordinator

import (
	"bytes"
	"errors"
	"testing"

	"sluice.io/sluice/internal/cluster"
)

// TestDashboards: any node can create and remove dashboards, every node shows them, and a backup restores them.
func TestDashboards(t *testing.T) {
	t.Parallel()
	k := newCluster(t, 3, nil, nil)
	k.startAll()
	k.leader()
	ctx, a, b := t.Context(), k.nodes[0].c, k.nodes[1].c
	if created, err := a.PutDashboard(ctx, "shop", "1"); err != nil || !created {
		t.Fatal(created, err)
	}
	if created, err := b.PutDashboard(ctx, "shop", "2"); err != nil || created {
		t.Fatal(created, err)
	}

	d, err := b.Dashboard("shop")
	if err != nil || d.Spec != "2" || d.Version == 0 {
		t.Fatalf("%+v, %v", d, err)
	}
	if _, err := b.PutDashboard(ctx, "shop", "2"); err != nil {
		t.Fatal(err)
	}
	if again, _ := b.Dashboard("shop"); again != d {
		t.Errorf("the same dashboard again is %+v, was %+v", again, d)
	}

	var backup bytes.Buffer
	if err := a.Snapshot(ctx, &backup); err != nil {
		t.Fatal(err)
	}
	if err := a.DeleteDashboard(ctx, "shop"); err != nil {
		t.Fatal(err)
	}

	if err := a.DeleteDashboard(ctx, "shop"); !errors.Is(err, cluster.ErrNotFound) {
		t.Error(err)
	}
	if _, err := a.Dashboard("shop"); !errors.Is(err, cluster.ErrNotFound) || len(a.Dashboards()) != 0 {
		t.Error(err)
	}
	if err := a.Restore(ctx, &backup); err != nil {
		t.Fatal(err)
	}

	eventually(t, "the restored dashboard", func() bool {
		d, err := a.Dashboard("shop")
		return err == nil && d.Spec == "2"
	})
}
