package controlplane

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/commandversion"
	"sluice.io/sluice/internal/rollback"
	"sluice.io/sluice/internal/testkit/expect"
)

type clusterUsing uint32

func (c clusterUsing) UsedVersion() uint32 { return uint32(c) }

func TestValidationNamesThePropertiesThatEndARollback(t *testing.T) {
	t.Parallel()
	minVersion := func(props map[string]string) uint32 {
		if props["new"] != "" {
			return commandversion.Next
		}
		return commandversion.First
	}

	for _, c := range []struct {
		used           clusterUsing
		property, want string
	}{
		{commandversion.Floor, "new", rollback.WarningPrefix + "0.12, which does not support new"},
		{commandversion.Floor, "old", ""},
		{commandversion.Next, "new", ""},
	} {
		warning := rollbackWarning(rollback.WindowOf(c.used), map[string]string{"topics": "t", c.property: "1"}, minVersion)
		first, _, _ := strings.Cut(warning, ". ")
		expect.Equal(t, first, c.want, c)
	}
}
