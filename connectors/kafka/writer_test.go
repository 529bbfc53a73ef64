package kafka

import (
	"bytes"
	"crypto/rand"
	"errors"
	"path"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

// topicOf returns a topic that only this test uses.
func topicOf(t *testing.T) string { return path.Base(t.Name()) }

func openWriter(t *testing.T, c *Client, spec TopicSpec) *Writer {
	t.Helper()
	w, err := c.Writer(context10(t), "id")
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(w.Close)
	if err := w.Open(context10(t), topicOf(t), spec); err != nil {
		t.Fatal(err)
	}
	return w
}

func flushed(t *testing.T, w *Writer, records ...connectors.Record) error {
	if err := w.Add(context10(t), topicOf(t), records...); err != nil {
		return err
	}
	return w.Flush(context10(t))
}

func written(t *testing.T, c *Client) (out []connectors.Record) {
	t.Helper()
	ends, err := c.AllOffsets(context10(t), topicOf(t))
	if err != nil {
		t.Fatal(err)
	}

	for p, o := range ends {
		if err := c.Scan(context10(t), topicOf(t), p, 0, o.End, func(rs []connectors.Record) error {
			out = append(out, rs...)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}

	return out
}

func TestWriterKeepsOrderThroughSplitsAndLostConnections(t *testing.T) {
	b := broker.Start(t, kfake.NumBrokers(2))
	var requests atomic.Int32
	b.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if n := requests.Add(1); n == 2 || n == 9 {
			return nil, errors.New("hang up"), true
		}
		return nil, nil, false
	})
	writerKeepsOrder(t, dial(t, b), b.ShufflePartitionLeaders)
}

// writerKeepsOrder writes more than a batch may hold, and calls disturb half way.
func writerKeepsOrder(t *testing.T, c *Client, disturb func()) {
	w := openWriter(t, c, TopicSpec{Partitions: 3, Settings: map[string]string{"max.message.bytes": "2000"}})
	const n = 600
	for i := range n {
		r := rec("key-"+strconv.Itoa(i%40), rand.Text()+rand.Text())
		r.Headers = []connectors.Header{{Key: "n", Value: []byte(strconv.Itoa(i))}, {Key: "null"}}
		if err := w.Add(context10(t), topicOf(t), r); err != nil {
			t.Fatal(err)
		}
		if i == n/2 {
			disturb()
		}
	}

	if err := w.Flush(context10(t)); err != nil {
		t.Fatal(err)
	}
	got, last := written(t, c), map[int32]int{}
	if len(got) != n {
		t.Fatalf("%d records instead of %d", len(got), n)
	}

	java := kgo.StickyKeyPartitioner(nil).ForTopic(topicOf(t))
	for _, r := range got {
		i, _ := strconv.Atoi(string(r.Headers[0].Value))
		if want := java.Partition(&kgo.Record{Key: r.Key}, 3); int(r.Partition) != want || i < last[r.Partition] || r.Headers[1].Value != nil {
			t.Fatalf("record %d with key %s is in partition %d after %d; its partition is %d", i, r.Key, r.Partition, last[r.Partition], want)
		}
		last[r.Partition] = i + 1
	}
}

func TestWriterNamesARecordThatIsTooLarge(t *testing.T) {
	writerNamesLargeRecord(t, dial(t, broker.Start(t)))
}

func writerNamesLargeRecord(t *testing.T, c *Client) {
	w := openWriter(t, c, TopicSpec{Partitions: 1, Settings: map[string]string{"max.message.bytes": "2000"}})
	large := connectors.Record{Key: []byte("large"), Value: make([]byte, 3000)}
	_, _ = rand.Read(large.Value)
	err := flushed(t, w, rec("a", "1"), large, connectors.Record{Key: large.Key}, rec("b", "2"))
	if e, ok := errors.AsType[*TooLargeError](err); !ok || string(e.Key) != "large" || e.Size < 3000 || !errors.Is(err, ErrTooLarge) {
		t.Fatalf("error %v", err)
	}
	if got := written(t, c); len(got) != 1 || string(got[0].Key) != "a" {
		t.Errorf("the topic has %d records, and not just the one before the large one", len(got))
	}
}

func TestSplitKeepsATombstoneWithItsDelete(t *testing.T) {
	var b writeBatch
	for _, r := range []connectors.Record{rec("a", "1"), rec("b", "delete"), {Key: []byte("b")}, rec("c", "3")} {
		b.add(&r)
	}
	if halves := b.split(); halves[0].count != 3 || halves[1].count != 1 {
		t.Errorf("halves of %d and %d records", halves[0].count, halves[1].count)
	}
}

func TestWriterIsFencedByANewerOne(t *testing.T) { writerIsFenced(t, dial(t, broker.Start(t))) }

func writerIsFenced(t *testing.T, c *Client) {
	old := openWriter(t, c, TopicSpec{Partitions: 1})
	if err := flushed(t, old, rec("a", "old")); err != nil {
		t.Fatal(err)
	}
	if err := flushed(t, openWriter(t, c, TopicSpec{}), rec("a", "new")); err != nil {
		t.Fatal(err)
	}
	if err := flushed(t, old, rec("a", "zombie")); !errors.Is(err, ErrFenced) {
		t.Errorf("error of the former owner: %v", err)
	}
	if got := written(t, c); len(got) != 2 || string(got[1].Value) != "new" {
		t.Errorf("the topic has %d records", len(got))
	}
}

// Azure Event Hubs accepts only gzip or no compression ("Azure Event Hubs for Apache Kafka" on Microsoft Learn, under Compression).
func TestWriterHonorsCompressionType(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	var eventHubs atomic.Bool
	var sent atomic.Int32
	b.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		topic := r.(*kmsg.ProduceRequest).Topics[0]
		var batch kmsg.RecordBatch
		if err := batch.ReadFrom(topic.Partitions[0].Records); err != nil {
			t.Error(err)
		}

		codec := compression(batch.Attributes & attrCodec)
		sent.Store(int32(codec))
		if !eventHubs.Load() || codec == compressionNone || codec == compressionGzip {
			return nil, nil, false
		}

		resp := r.ResponseKind().(*kmsg.ProduceResponse)
		resp.Topics = []kmsg.ProduceResponseTopic{{
			Topic:      topic.Topic,
			TopicID:    topic.TopicID,
			Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: kerr.UnsupportedCompressionType.Code}},
		}}
		return resp, nil, true
	})

	value := bytes.Repeat([]byte("compressible "), 20_000)
	write := func(name string) (*Client, error) {
		c := dial(t, b, "compression.type", name)
		return c, flushed(t, openWriter(t, c, TopicSpec{Partitions: 1}), connectors.Record{Key: []byte(name), Value: value})
	}

	for name, want := range map[string]compression{
		"":       compressionZstd,
		"none":   compressionNone,
		"GZIP":   compressionGzip,
		"snappy": compressionSnappy,
		"lz4":    compressionLZ4,
		"zstd":   compressionZstd,
	} {
		eventHubs.Store(want == compressionNone || want == compressionGzip)
		c, err := write(name)
		if err != nil || compression(sent.Load()) != want {
			t.Fatalf("%q: the codec is %d: %v", name, sent.Load(), err)
		}
		if all := written(t, c); string(all[len(all)-1].Key) != name || !bytes.Equal(all[len(all)-1].Value, value) {
			t.Errorf("%q: the record differs", name)
		}
	}

	eventHubs.Store(true)
	if _, err := write(""); err == nil || !strings.Contains(err.Error(), "compression.type=gzip") {
		t.Errorf("a broker that refuses zstd: %v", err)
	}
}

// Records wait for linger.ms, so that those that are added in the meantime share their request.
func TestWriterLingers(t *testing.T) {
	b := broker.Start(t)
	var requests atomic.Int32
	b.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		requests.Add(1)
		return nil, nil, false
	})

	c := dial(t, b, "linger.ms", "60000")
	w := openWriter(t, c, TopicSpec{Partitions: 1})
	for range 3 {
		if err := w.Add(context10(t), topicOf(t), connectors.Record{Value: []byte("v")}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * defaultLinger)
	}

	if err := w.Flush(context10(t)); err != nil {
		t.Fatal(err)
	}
	if n, records := requests.Load(), len(written(t, c)); n != 1 || records != 3 {
		t.Errorf("%d records were written in %d requests, want 3 in one", records, n)
	}
}

func TestWrittenRecordsHaveTheTimeOfTheirWrite(t *testing.T) {
	c, began := dial(t, broker.Start(t)), time.Now()
	expect.NoError(t, flushed(t, openWriter(t, c, TopicSpec{Partitions: 1, Replicas: 1}), rec("k", "v")))

	// A minute leaves room for a clock that is being adjusted.
	earlier := began.Add(-time.Minute)
	expect.Equal(t, written(t, c)[0].TimestampMs > earlier.UnixMilli(), true)
	expect.Equal(t, expect.Must(c.OffsetAt(context10(t), topicOf(t), 0, earlier)), 0)
}

func TestAWriterRefusesZstdForAnOldBroker(t *testing.T) {
	w := &Writer{c: unconnected()}
	w.c.settings.writerCompression = compressionZstd

	_, err := w.request(t.Context(), &link{versions: map[int16]sarama.ApiVersionsResponseKey{produceKey: {MaxVersion: 6}}}, nil)
	expect.Error(t, err, "compression.type=gzip")
}
