package resource

import (
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Cgroups returns the directories of the cgroups that may limit this process's use of "cpu" or "memory": its own and all above it, in both
// versions. root is the file system. Some of them do not exist.
func Cgroups(root fs.FS, controller string) (dirs []string) {
	// A line is ID:CONTROLLERS:PATH, without controllers in version 2. A container may see its own cgroup at the top of the mount.
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // Without the file, only the tops are left.
	for line := range strings.Lines("0::/\n0:" + controller + ":/\n" + string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		mount := "sys/fs/cgroup"
		if slices.Contains(strings.Split(controllers, ","), controller) {
			mount += "/" + controller
		} else if controllers != "" {
			continue
		}

		for dir := path.Join(mount, path.Clean("/"+group)); strings.HasPrefix(dir, mount); dir = path.Dir(dir) {
			dirs = append(dirs, dir)
		}
	}

	return dirs
}

// CgroupFile returns the text of a file in a directory of Cgroups, or "" if there is none.
func CgroupFile(root fs.FS, dir, name string) string {
	text, _ := fs.ReadFile(root, path.Join(dir, name)) // A file that is missing sets no limit.
	return strings.TrimSpace(string(text))
}
