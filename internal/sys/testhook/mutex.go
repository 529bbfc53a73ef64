package testhook

import "sync"

// Mutex is for locks that are held while their holder waits for the network or a timer. Simulated time passes while a goroutine waits for
// this lock, whereas it would stand still forever with a sync.Mutex. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

func (m *Mutex) token() chan struct{} {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	return m.held
}

// Lock waits until the lock is free, and takes it.
func (m *Mutex) Lock() { m.token() <- struct{}{} }

// TryLock takes the lock if it is free, and reports whether it was.
func (m *Mutex) TryLock() bool {
	select {
	case m.token() <- struct{}{}:
		return true
	default:
		return false
	}
}

// Unlock frees the lock, which must be held.
func (m *Mutex) Unlock() {
	select {
	case <-m.token():
	default:
		panic("unlock of an unlocked testhook.Mutex")
	}
}
