package reuse

import (
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"weak"
)

type buffer [1 << 10]byte

func TestAnyGoroutineGetsTheLastObjectOnce(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var pool Pool[buffer]
	first, last := new(buffer), new(buffer)
	pool.Put(first)

	var other sync.WaitGroup
	other.Go(func() { pool.Put(last) })
	other.Wait()

	for i, want := range []*buffer{last, first, nil} {
		if got := pool.Get(); got != want {
			t.Errorf("call %d returned %p, want %p", i, got, want)
		}
	}
}

func TestUnusedObjectsAreFreed(t *testing.T) {
	var pool Pool[buffer]
	object := new(buffer)
	watched := weak.Make(object)
	pool.Put(object)

	for range 3 {
		runtime.GC()
	}
	if watched.Value() != nil || pool.Get() != nil {
		t.Error("the pool has kept its object")
	}
}
