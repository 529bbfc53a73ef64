package testhook

import "context"

// Disk is called before each write of Raft to data.dir, with the path of the file or directory. If it returns an error, such as
// syscall.ENOSPC, the write fails with that error. To make the write hang, it blocks, but only until ctx ends, which happens when the node
// closes. It may be called by several goroutines at once, and they hold no lock meanwhile.
type Disk func(ctx context.Context, path string) error
