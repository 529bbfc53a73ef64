package node

import (
	"context"
	"testing"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/testkit/expect"
)

// upgrading is a cluster whose oldest node knows some version.
type upgrading struct {
	known, required uint32
	err             error
}

func (u *upgrading) CanRequire(version uint32) bool { return u.known >= version }

func (u *upgrading) Require(_ context.Context, version uint32) error {
	u.required = version
	return u.err
}

func TestPublishingWaitsForTheUpgrade(t *testing.T) {
	if old := (&upgrading{known: 9}); mayPublish(t.Context(), old) || old.required != 0 {
		t.Errorf("tables are published beside an older node, or version %d was requested", old.required)
	}
	if mayPublish(t.Context(), &upgrading{known: 10, err: context.DeadlineExceeded}) {
		t.Error("tables are published although older nodes may still join")
	}
	if upgraded := (&upgrading{known: 10}); !mayPublish(t.Context(), upgraded) || upgraded.required != 10 {
		t.Errorf("tables are not published after the upgrade, or it required version %d", upgraded.required)
	}
}

func (u *upgrading) UsedVersion() uint32 { return u.required }

func TestCopiesWaitForTheUpgradeAndEndTheRollback(t *testing.T) {
	cluster := &upgrading{known: 13, required: 13}
	_, err := requireCopies(t.Context(), cluster)
	expect.Error(t, err, "when all nodes run release 0.10")
	expect.Equal(t, cluster.required, 13)

	cluster.known = 14
	expect.Contains(t, expect.Must(requireCopies(t.Context(), cluster)), "this ends the rollback to 0.9")
	expect.Equal(t, expect.Must(requireCopies(t.Context(), cluster)), "")

	cluster.err = context.DeadlineExceeded
	_, err = requireCopies(t.Context(), cluster)
	expect.Error(t, err, "out of the cluster")
}

func TestTheSettingsOfANodeWarnBeforeTheyEndTheRollback(t *testing.T) {
	for setting, warns := range map[string]bool{
		"SLUICE_CATALOG_STORAGE=lake":     false,
		"SLUICE_CATALOG_STORAGE=catalog":  true,
		"SLUICE_CATALOG_FORMAT_VERSION=2": false,
		"SLUICE_CATALOG_FORMAT_VERSION=3": true,
	} {
		s := expect.Must(settings.Load(settings.Sources{Environ: []string{"SLUICE_CATALOG_URL=iceberg+https://catalog.invalid", setting}}))
		expect.Equal(t, entriesWarning(s.CatalogEntries, &upgrading{known: 14, required: 13}) != "", warns, setting)
		expect.Equal(t, entriesWarning(s.CatalogEntries, &upgrading{known: 14, required: 14}), "", setting)
	}
}
