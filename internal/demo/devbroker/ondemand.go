package devbroker

import (
	"errors"
	"sync"
)

// OnDemand is a broker that opens no port and no file until something needs it. It is safe for concurrent use.
type OnDemand struct {
	// Options must be set before the first call of Start.
	Options Options

	mu     sync.Mutex
	broker *Broker
	closed bool
}

// Start returns the broker, and starts it unless it is running. After an error, the next call tries again.
func (d *OnDemand) Start() (*Broker, error) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.closed {
		return nil, errors.New("the embedded broker has been stopped")
	}
	if d.broker != nil {
		return d.broker, nil
	}
	b, err := Open(d.Options)
	d.broker = b
	return b, err
}

// Running returns the broker, or nil if it is not running.
func (d *OnDemand) Running() *Broker {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.broker
}

// Close stops the broker if it is running, and prevents later starts.
func (d *OnDemand) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.broker != nil {
		d.broker.Close()
	}
	d.broker = nil
	d.closed = true
}
