package rowcache

import (
	"os"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestADiskInMemoryHasNoSpace(t *testing.T) {
	types := map[string]string{} // A later mount hides an earlier one.
	for line := range strings.Lines(string(expect.Must(os.ReadFile("/proc/mounts")))) {
		fields := strings.Fields(line)
		types[fields[1]] = fields[2]
	}

	for _, dir := range []string{"/", "/dev/shm"} {
		if kind, isMounted := types[dir]; isMounted {
			expect.Equal(t, usageOf(dir).Bytes == 0, kind == "tmpfs", dir)
		}
	}
}
