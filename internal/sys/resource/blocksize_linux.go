package resource

import (
	"cmp"
	"syscall"
)

// blockSize returns the unit of the counts of blocks. Bsize is only the best size of a transfer, which is 1 MiB on Docker Desktop.
func blockSize(s *syscall.Statfs_t) uint64 { return uint64(cmp.Or(s.Frsize, s.Bsize)) }
