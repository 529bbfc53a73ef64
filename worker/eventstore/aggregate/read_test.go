package aggregate

import (
	"crypto/rand"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

// meteredListener counts the bytes that a server sends.
type meteredListener struct {
	net.Listener
	sent *atomic.Int64
}

func (l meteredListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return meteredConn{conn, l.sent}, err
}

type meteredConn struct {
	net.Conn
	sent *atomic.Int64
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.sent.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func TestAnEventCostsItsBatchHoweverFarTheNextOneIs(t *testing.T) {
	var sent, fetches atomic.Int64
	c := start(t, broker.Listen(func(network, address string) (net.Listener, error) {
		l, err := net.Listen(network, address)
		return meteredListener{l, &sent}, err
	}))
	c.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		fetches.Add(1)
		return nil, nil, false
	})

	own := func(set string) (*Partition, func() error) {
		o := c.options("t")
		o.Model = expect.Must(eventmodel.Parse(fmt.Appendf(nil, `customer: {events: {Told: {set: "{%s}"}}}`, set)))
		return c.run(o)
	}

	p, stop := own("'n': data.n")
	write := func(id string, count int) int64 {
		q := add(id, count, "", -1)
		for i := range q.Events {
			q.Events[i].Data = fmt.Appendf(nil, `{"n": %q}`, rand.Text())
		}
		return expect.Must(p.Do(t.Context(), q)).Offset
	}

	counts := map[int]int64{100: 200, 1000: 21, 10_000: 3} // of events, by their distance
	for i := 0; i <= 20_000; i += 10 {
		for gap, count := range counts {
			if i%gap == 0 && int64(i/gap) < count {
				write(fmt.Sprint(gap), 1)
			}
		}
		write("dense", 10)
	}

	last := write("last", 1)
	p.Save()
	c.snapshotted(last + 1)
	expect.NoError(t, stop())
	p, _ = own("'n': data.n, 'new': version")
	write("first", 1)

	for gap, count := range counts {
		id := fmt.Sprint(gap)
		for _, q := range []*ask.Request{add(id, 1, "", count), {Type: "customer", ID: id, Limit: int(count)}} {
			sent.Store(0)
			a := expect.Must(p.Do(t.Context(), q))
			expect.Equal(t, len(a.Events), max(q.Limit, 1))

			each := sent.Load() / count
			t.Logf("%d records apart, after a new column: %t, %d bytes for each event", gap, q.Writes(), each)
			expect.Equal(t, each <= 5<<10, true, gap, each)
		}
	}

	fetches.Store(0)
	write("dense", 1)
	expect.Equal(t, fetches.Load() > 0 && fetches.Load() <= 12, true, fetches.Load())
}
