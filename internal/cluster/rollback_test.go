package cluster

import (
	"fmt"
	"strings"
	"testing"

	source "sluice.io/sluice/internal/release"
	"sluice.io/sluice/internal/testkit/expect"
)

type clusterUsing uint32

func (c clusterUsing) UsedVersion() uint32 { return uint32(c) }

func TestAWarningNamesTheNewestReleaseThatIsLost(t *testing.T) {
	for _, c := range []struct {
		used, needs uint32
		want        string
	}{
		{1, FloorVersion, ""},
		{1, 17, "0.12"},
		{16, 16, ""},
		{16, 17, "0.12"},
		{17, 17, ""},
	} {
		warning := RollbackWindowOf(clusterUsing(c.used)).Warning("it", c.needs)
		lost, _, _ := strings.Cut(strings.TrimPrefix(warning, RollbackWarningPrefix), ",")
		expect.Equal(t, lost, c.want, fmt.Sprint(c))
	}
}

func TestThePreviousReleaseIsListed(t *testing.T) {
	var major, minor int
	expect.Must(fmt.Sscanf(source.Number, "%d.%d", &major, &minor))
	expect.Equal(t, releases[len(releases)-1].number, fmt.Sprintf("%d.%d", major, minor-1), "the last entry of releases")
}
