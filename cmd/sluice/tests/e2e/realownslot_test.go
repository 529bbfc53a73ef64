//go:build real

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestAMirrorUsesAndDropsOnlyItsOwnSlot(t *testing.T) {
	t.Parallel()
	s := startSourcePostgres(t).(*sqlServer)
	url := s.create(t, "shop")
	first, second := newMirror(t, url), newMirror(t, url)
	run := func(n *node) {
		t.Helper()
		n.start(t)
		n.ready(t)
		n.equalsDatabase(t, s, "shop")
		if err := n.Stop(waitTimeout); err != nil {
			t.Fatal(err)
		}
	}

	refused := func(n *node) {
		t.Helper()
		const slots = "SELECT slot_name, confirmed_flush_lsn FROM pg_replication_slots"
		before := s.exec(t, "shop", slots)
		for _, flag := range []string{"--for=5s", "--drop"} {
			if out, code := sluice(t, append(slices.Clone(n.args), flag)...); code != 1 || !strings.Contains(out, "slot.name=sluice_shop") {
				t.Fatalf("with %s, the mirror has exited with %d:\n%s", flag, code, out)
			}
		}

		if after := s.exec(t, "shop", slots); after != before {
			t.Fatalf("the slot was %s, and is now %s", before, after)
		}
	}

	run(first)
	s.set(t, "shop", 1, 7)
	refused(second)

	// A kill just after the creation of the slot leaves no progress.
	if err := os.RemoveAll(filepath.Join(first.lake, "_sluice", "sources")); err != nil {
		t.Fatal(err)
	}
	run(first)

	mustSluice(t, append(slices.Clone(first.args), "--drop")...)
	run(second)
	refused(first)

	mustSluice(t, append(slices.Clone(first.args), "slot.name=sluice_shop", "--drop")...)
	if left := s.exec(t, "shop", "SELECT slot_name FROM pg_replication_slots"); left != "" {
		t.Errorf("--drop has left %s", left)
	}
}
