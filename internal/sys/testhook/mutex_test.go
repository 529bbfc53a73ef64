package testhook

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSimulatedTimePassesWhileAGoroutineWaitsForAMutex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		m.Lock()
		if m.TryLock() {
			t.Fatal("TryLock has taken a lock that is held")
		}

		began := time.Now()
		time.AfterFunc(time.Minute, m.Unlock)
		m.Lock()
		if waited := time.Since(began); waited != time.Minute {
			t.Errorf("Lock has returned after %v, but the lock was held for a minute", waited)
		}
	})
}
