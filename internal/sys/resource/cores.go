package resource

import (
	"os"
	"runtime"
	"sync/atomic"
)

// This file keeps track of the number of processors available for computing, even after Go was configured to run more
// threads.
//
// Go runs as many threads as GOMAXPROCS says, and a thread that waits for the disk counts until the runtime notices.
// With two threads, two writes to the disk block everything else. So a node adds some (Spare), and code that depends on
// the number of processors calls Count.

// least is the minimum number of threads of a node, so that some are left while others wait for the disk.
const least = 8

// original is the value of GOMAXPROCS before Spare changed it, or 0.
var original atomic.Int32

// Cores returns the number of processors for computing: those of the machine or of the container's quota, or the value
// of GOMAXPROCS.
func Cores() int {
	if n := original.Load(); n > 0 {
		return int(n)
	}
	return runtime.GOMAXPROCS(0)
}

// AddSpareThreads adds threads for waiting, unless GOMAXPROCS is set in the environment.
func AddSpareThreads() {
	n := runtime.GOMAXPROCS(0)
	if os.Getenv("GOMAXPROCS") != "" || n >= least || !original.CompareAndSwap(0, int32(n)) {
		return
	}
	runtime.GOMAXPROCS(least)
}
