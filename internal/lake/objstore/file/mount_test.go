package file

import (
	"strings"
	"testing"
)

// Unless lookupcache is pos, positive or none, Linux trusts a missing name until the cached attributes of its directory expire. See
// "Directory entry caching" in nfs(5).
func TestMountsThatRememberMissingNames(t *testing.T) {
	t.Parallel()
	const mounts = `/dev/sda1 / ext4 rw 0 0
files:/ /mnt/efs nfs4 rw,vers=4.1,hard,proto=tcp 0 0
/dev/sdb1 /mnt/efs/disk xfs rw 0 0
files:/a /mnt/two\040words nfs rw,vers=3 0 0
files:/b /mnt/fixed nfs4 rw,vers=4.1 0 0
files:/b /mnt/fixed nfs4 rw,vers=4.1,lookupcache=pos 0 0
files:/c /mnt/none nfs4 rw,lookupcache=none 0 0
`

	for dir, point := range map[string]string{
		"/mnt/efs":            "/mnt/efs",
		"/mnt/efs/lake":       "/mnt/efs",
		"/mnt/two words/lake": "/mnt/two words",
		"/mnt/efs2/lake":      "",
		"/mnt/efs/disk/lake":  "",
		"/mnt/fixed/lake":     "",
		"/mnt/none":           "",
		"/srv/lake":           "",
	} {
		got := mountWarning(mounts, dir)
		warns := strings.Contains(got, "mount "+point+" remembers") && strings.Contains(got, "lookupcache=positive")
		if (point == "" && got != "") || (point != "" && !warns) {
			t.Errorf("%s: %q", dir, got)
		}
	}
}
