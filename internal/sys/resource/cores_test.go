package resource

import (
	"runtime"
	"testing"
)

func TestSpareLeavesTheCount(t *testing.T) {
	before := runtime.GOMAXPROCS(2)
	defer func() { runtime.GOMAXPROCS(before); original.Store(0) }()

	t.Setenv("GOMAXPROCS", "2")
	AddSpareThreads()
	if n := runtime.GOMAXPROCS(0); n != 2 {
		t.Errorf("GOMAXPROCS was set to 2 by the user, and is %d", n)
	}

	t.Setenv("GOMAXPROCS", "")
	AddSpareThreads()
	AddSpareThreads()
	if n := runtime.GOMAXPROCS(0); n != least || Cores() != 2 {
		t.Errorf("%d threads for %d processors; want %d for 2", n, Cores(), least)
	}
}
