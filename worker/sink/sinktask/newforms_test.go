package sinktask

import (
	"context"
	"errors"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

// versionedCluster has used one version of commands, and all its members know another.
type versionedCluster struct {
	cluster.Standalone
	used, known, required uint32
}

func (c *versionedCluster) UsedVersion() uint32            { return c.used }
func (c *versionedCluster) CanRequire(version uint32) bool { return version <= c.known }

func (c *versionedCluster) Require(_ context.Context, version uint32) error {
	if !c.CanRequire(version) {
		return errors.New("a member is too old")
	}
	c.required = version
	return nil
}

func TestNewFormsWaitForTheEndOfTheRollback(t *testing.T) {
	const previous, next = cluster.VersionSaltedKeys, cluster.NextVersion
	for name, c := range map[string]struct {
		used, known                 uint32
		isUpgrading, mayUseNewForms bool
	}{
		"during the upgrade":                   {previous, previous, true, false},
		"while the rollback is possible":       {previous, next, false, false},
		"after the rollback, or newly founded": {next, next, false, true},
		"newly founded, with an older member":  {next, previous, true, false},
	} {
		cluster := &versionedCluster{used: c.used, known: c.known}
		r := &Runner{Options: Options{Ownership: cluster}}

		expect.Equal(t, r.isUpgrading(), c.isUpgrading, name)
		expect.Equal(t, r.mayUseNewForms(), c.mayUseNewForms, name)
		expect.Equal(t, cluster.required == next, c.mayUseNewForms, name+": older nodes are locked out")
	}
}
