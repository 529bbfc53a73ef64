package sink

import (
	"errors"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestARequestDuringAnUpgradeWarnsAndLeavesNothingForOlderNodes(t *testing.T) {
	t.Parallel()

	s := newRebuildScene(t, "bronze.enabled=false")
	s.versionErr = errors.New("an older node")
	p := s.plan()
	p.patch = map[string]*string{"silver.filter": new("true")}
	p.cfg = appendingSink(t, sharedTable+"bronze.enabled=false silver.filter=true")

	expect.NoError(t, p.warnOfWaiting(t.Context(), s.node, RestoreFrom(p.table, p.cfg, p.topics, nil)))
	expect.Contains(t, strings.Join(p.warnings, " "), "wait in Kafka until the rebuild ends, because a rolling upgrade is under way")

	expect.NoError(t, p.storeOrder(t.Context(), s.node))
	expect.Equal(t, s.table.Cached().Version, p.table.Version)
}

// Tables have this digest. If it changed, a rebuild from before an upgrade could not be undone after it.
func TestStoredDigestOfAConfiguration(t *testing.T) {
	cfg := appendingSink(t, sharedTable+"silver.keys=n silver.partition.by=day(at) silver.columns.mask=m silver.columns.mask.salt=s")
	expect.Equal(t, ConfigDigest(cfg), "df9a38065c806562")
}
