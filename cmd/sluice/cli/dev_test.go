package cli

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheDemoNamesTheSettingsThatItIgnores(t *testing.T) {
	t.Parallel()

	// With --nodes 0, the command ends before it starts anything.
	args := strings.Fields("dev --nodes 0 --set lake.url=file:///lake")
	var out strings.Builder
	code := Main(Streams{In: strings.NewReader(""), Out: &out, Err: &out}, []string{"SLUICE_DATA_DIR=elsewhere"}, args, "test")

	expect.Equal(t, code, exitUsage)
	wantParts(t, out.String(), "ignores lake.url", "ignores data.dir", "!ignores kafka", "sluice serve")
}
