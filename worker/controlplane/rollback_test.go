package controlplane

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

type clusterUsing uint32

func (c clusterUsing) UsedVersion() uint32 { return uint32(c) }

func TestValidationNamesThePropertiesThatEndARollback(t *testing.T) {
	t.Parallel()
	minVersion := func(props map[string]string) uint32 {
		if props["new"] != "" {
			return cluster.NextVersion
		}
		return cluster.FirstVersion
	}

	for _, c := range []struct {
		used           clusterUsing
		property, want string
	}{
		{cluster.FloorVersion, "new", cluster.RollbackWarningPrefix + "0.12, which does not support new"},
		{cluster.FloorVersion, "old", ""},
		{cluster.NextVersion, "new", ""},
	} {
		warning := rollbackWarning(cluster.RollbackWindowOf(c.used), map[string]string{"topics": "t", c.property: "1"}, minVersion)
		first, _, _ := strings.Cut(warning, ". ")
		expect.Equal(t, first, c.want, c)
	}
}
