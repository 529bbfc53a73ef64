//go:build real

package e2e

import (
	"encoding/json"
	neturl "net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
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

	other := newMirror(t, s.create(t, "other"))
	other.start(t)
	other.ready(t)
	other.equalsDatabase(t, s, "other")
	_, body := other.call(t, "GET", "/connectors/other/config", nil)
	var added map[string]string
	expect.NoError(t, json.Unmarshal([]byte(body), &added))
	address := expect.Must(neturl.Parse(url))
	added["database.password"], _ = address.User.Password()
	added["name"], added["database.dbname"], added["topic.prefix"] = "shop", "shop", "shop"
	_, body = other.call(t, "PUT", "/connectors/shop/config", added)
	expect.Contains(t, body, "slot.name=sluice_shop")
	expect.NoError(t, other.Stop(waitTimeout))
	mustSluice(t, append(slices.Clone(other.args), "--drop")...)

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
