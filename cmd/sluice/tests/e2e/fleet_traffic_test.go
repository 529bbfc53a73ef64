package e2e

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/sys/delay"
)

// startTraffic sends an insert to every tenth topic every 30 seconds. The result sends a last one to each, and returns the rows by topic.
func (f *fleet) startTraffic() (finish func() map[string][]string) {
	var topics []string
	for i := 0; i < f.connectors; i += 10 {
		topics = append(topics, fleetName(i))
	}

	rows := map[string][]string{}
	insert := func(topic string) {
		id := len(rows[topic])
		row := fmt.Sprintf(`{"id":%d,"name":"%s-%d"}`, id, topic, id)
		record := &kgo.Record{
			Topic:     topic,
			Partition: int32(id % fleetPartitions),
			Key:       fmt.Appendf(nil, `{"id":%d}`, id),
			Value:     fmt.Appendf(nil, `{"op":"c","before":null,"after":%s,"source":{"connector":"postgresql","lsn":%d}}`, row, id+1),
		}
		if err := f.client.ProduceSync(f.b.Context(), record).FirstErr(); err != nil {
			f.b.Error(err)
		}
		rows[topic] = append(rows[topic], row)
	}

	ctx, stop := context.WithCancel(f.b.Context())
	var sending sync.WaitGroup
	f.b.Cleanup(sending.Wait)
	sending.Go(func() {
		for i := 0; delay.Sleep(ctx, 30*time.Second/time.Duration(len(topics))); i++ {
			insert(topics[i%len(topics)])
		}
	})

	return func() map[string][]string {
		stop()
		sending.Wait()
		for _, topic := range topics {
			insert(topic)
		}
		return rows
	}
}

// checkRows checks that silver has exactly the rows of each topic, and bronze no more records than that.
func (f *fleet) checkRows(want map[string][]string) {
	total := 0
	for topic, rows := range want {
		for _, table := range []string{"silver/" + topic, "bronze/" + topic} {
			awaitRowCount(f.b, table, int64(len(rows)), func() int64 { return f.lake.rowCount(table) })
		}
		if !sameRows(f.b, topic, source(f.b, f.nodes[0].cat(f.b, "silver/"+topic)), rows) {
			return
		}
		total += len(rows)
	}

	f.figure("all %d rows of %d tables are right after the restart", total, len(want))
}

// metadataCounter counts the Metadata requests that a broker receives, by client.id.
type metadataCounter struct {
	net.Listener
	mu       sync.Mutex
	requests map[string]int
}

// wrap returns the listener that the broker must use in place of ln.
func (m *metadataCounter) wrap(ln net.Listener) net.Listener {
	m.Listener = ln
	m.requests = map[string]int{}
	return m
}

func (m *metadataCounter) Accept() (net.Conn, error) {
	conn, err := m.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &countedConn{Conn: conn, counter: m}, nil
}

func (m *metadataCounter) of(client string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.requests[client]
}

// count takes a request, which begins with its size (4 bytes), key (2), version (2), correlation id (4), and the length of client.id (2).
func (m *metadataCounter) count(request []byte) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) != kmsg.Metadata {
		return
	}
	client := request[14:][:binary.BigEndian.Uint16(request[12:])]

	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests[string(client)]++
}

// countedConn reads one whole request at a time.
type countedConn struct {
	net.Conn
	counter *metadataCounter
	request bytes.Buffer
}

func (c *countedConn) Read(into []byte) (int, error) {
	if c.request.Len() == 0 {
		if _, err := io.CopyN(&c.request, c.Conn, 4); err != nil {
			return 0, err
		}
		if _, err := io.CopyN(&c.request, c.Conn, int64(binary.BigEndian.Uint32(c.request.Bytes()))); err != nil {
			return 0, err
		}
		c.counter.count(c.request.Bytes())
	}

	return c.request.Read(into)
}
