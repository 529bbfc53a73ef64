package settings

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/sys/resource"
	"sluice.io/sluice/internal/text/textfile"
)

// minMemory is the least that a node needs, and assumedMemory what a percentage refers to if the available memory is not known.
const minMemory, assumedMemory = 64 << 20, 2 << 30

// FitMemory lowers a MemoryLimit that exceeds the available memory to the default, since the kernel would kill the node at each backlog.
func (s *Settings) FitMemory() { s.fitMemory(available(os.DirFS("/"))) }

func (s *Settings) fitMemory(available int64) {
	if available > 0 && s.MemoryLimit > available {
		s.excessiveMemory = s.MemoryLimit
		s.MemoryLimit = defaultMemory(available)
	}
}

func defaultMemory(available int64) int64 { return max(available/4*3, minMemory) }

// MemoryWarning explains why the node does not use memory.limit, or may not stay within it. Otherwise it returns "".
func (s *Settings) MemoryWarning() string {
	return memoryWarning(cmp.Or(s.excessiveMemory, s.MemoryLimit), available(os.DirFS("/")))
}

func memoryWarning(limit, available int64) string {
	switch {
	case available > 0 && limit > available:
		return fmt.Sprintf("memory.limit is %d MiB, but this machine, container or service has only %d MiB, so the node uses %d MiB; "+
			"set memory.limit to 75%%, or give the node more memory", limit>>20, available>>20, defaultMemory(available)>>20)
	case limit < memshare.Ample:
		return fmt.Sprintf("memory.limit is only %d MiB, which a backlog may exceed; give the node more memory, and set memory.limit "+
			"to at least %dMiB", limit>>20, memshare.Ample>>20)
	}
	return ""
}

// size parses a memory size: bytes, a number with a unit, or a percentage of the available memory.
func size(text string) (int64, error) {
	form := errors.New("use a number of bytes, a size with a unit (512MiB, 2Gi, 2GB), or a percentage (75%)")
	if share, ok := strings.CutSuffix(text, "%"); ok {
		p, err := strconv.ParseFloat(strings.TrimSpace(share), 64)
		if err != nil || p <= 0 || p > 100 {
			return 0, form
		}
		return max(int64(float64(cmp.Or(available(os.DirFS("/")), assumedMemory))*p/100), minMemory), nil
	}

	n, ok := textfile.Size(text)
	if !ok {
		return 0, form
	}
	if n < minMemory {
		return 0, errors.New("a node needs at least 64MiB, and 256MiB under load; a number without a unit counts bytes")
	}
	return n, nil
}

// diskLimit parses a limit on disk space.
func diskLimit(text string) (int64, error) {
	switch text {
	case "auto":
		return math.MaxInt64, nil
	case "0":
		return 0, nil
	}

	n, ok := textfile.Size(text)
	if !ok {
		return 0, errors.New("use auto, 0, or a size such as 20GiB")
	}
	if n < 1<<20 {
		return 0, errors.New("a number without a unit counts bytes, so use 0 or at least 1MiB, such as 20GiB")
	}
	return n, nil
}

// available returns the memory of the machine or of the process's cgroups, whichever is least. root is the file system. The result is 0
// on systems that have neither.
func available(root fs.FS) (least int64) {
	note := func(text string, unit int64) {
		if n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64); err == nil && n > 0 && (least == 0 || n*unit < least) {
			least = n * unit
		}
	}

	meminfo, _ := fs.ReadFile(root, "proc/meminfo") // A file that is missing sets no limit.
	for line := range strings.Lines(string(meminfo)) {
		if f := strings.Fields(line); len(f) >= 2 && f[0] == "MemTotal:" {
			note(f[1], 1<<10)
		}
	}

	for _, dir := range resource.Cgroups(root, "memory") {
		note(resource.CgroupFile(root, dir, "memory.max"), 1)
		note(resource.CgroupFile(root, dir, "memory.limit_in_bytes"), 1)

		// In version 1, this includes the limits of cgroups that a container cannot see, such as that of a task of Amazon ECS.
		for line := range strings.Lines(resource.CgroupFile(root, dir, "memory.stat")) {
			if limit, ok := strings.CutPrefix(line, "hierarchical_memory_limit "); ok {
				note(limit, 1)
			}
		}
	}

	return least
}
