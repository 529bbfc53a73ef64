package file

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// MountWarning returns a sentence if a directory is on a mount that hides the new files of other machines for a while, and otherwise "".
// It recognizes NFS on Linux.
func MountWarning(dir string) string {
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return ""
	}
	return mountWarning(string(mounts), resolve(dir))
}

// resolve returns the absolute path of a directory without symbolic links. The directory need not exist.
func resolve(dir string) string {
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		return resolved
	}
	if parent := filepath.Dir(dir); parent != dir {
		return filepath.Join(resolve(parent), filepath.Base(dir))
	}
	return dir
}

var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mountWarning is MountWarning for a table of mounts in the format of fstab(5).
func mountWarning(mounts, dir string) string {
	var point, kind, options string
	for line := range strings.Lines(mounts) {
		fields := strings.Fields(line)
		if len(fields) < 4 {
			continue
		}
		// The innermost mount counts. Of several at one place, the last one hides the others.
		at := mountEscapes.Replace(fields[1])
		if strings.HasPrefix(dir+"/", strings.TrimSuffix(at, "/")+"/") && len(at) >= len(point) {
			point, kind, options = at, fields[2], fields[3]
		}
	}

	// The kernel shows lookupcache=positive as "pos". Without cached attributes of the directory, it checks each missing name again.
	safe := []string{"lookupcache=pos", "lookupcache=positive", "lookupcache=none", "noac", "acdirmax=0"}
	isSafe := func(option string) bool { return slices.Contains(safe, option) }
	if (kind != "nfs" && kind != "nfs4") || slices.ContainsFunc(strings.Split(options, ","), isSafe) {
		return ""
	}
	return fmt.Sprintf("the NFS mount %s remembers that a file was missing, so this machine sees the commits of other machines up to a "+
		"minute late: mount it with the option lookupcache=positive", point)
}
