package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"sluice.io/sluice/internal/demo/devbroker"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// topicName is the topic of the i'th small table.
func topicName(i int) string { return fmt.Sprintf("many.public.t%04d", i) }

// topicsMain is the broker's process for "many". Each topic gets an event every second until the input ends, and the
// events are spread evenly over the second. Idle topics get only the first event.
func topicsMain(ctx context.Context, args []string, in io.Reader, out io.Writer) error {
	if len(args) != 2 {
		return errors.New("bench topics: the number of topics and whether they are idle are needed")
	}
	n, err := strconv.Atoi(args[0])
	if err != nil {
		return err
	}

	b, err := devbroker.Open(devbroker.Options{})
	if err != nil {
		return err
	}
	defer b.Close()

	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer cl.Close()

	req := kmsg.NewCreateTopicsRequest()
	req.TimeoutMillis = 60_000
	for i := range n {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = topicName(i), 1, 1
		req.Topics = append(req.Topics, t)
	}

	if _, err := req.RequestWith(ctx, cl); err != nil {
		return err
	}
	fmt.Fprintln(out, "ready", b.Addr())

	ctx, stop := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() { defer close(ended); trickle(ctx, cl, n, args[1] == "true") }()
	defer func() { stop(); <-ended }()

	lines := bufio.NewScanner(in)
	for lines.Scan() {
		if lines.Text() == "cpu" {
			fmt.Fprintf(out, "cpu %.3f\n", cpuSeconds())
		}
	}
	return lines.Err()
}

// trickle writes an event a second to each topic until ctx ends, or only once.
func trickle(ctx context.Context, cl *kgo.Client, topics int, once bool) {
	tables := make([]*orders, topics)
	for i := range tables {
		tables[i] = newOrders(1000, 1, uint64(i))
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()

	start, sent := time.Now(), 0
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}

		for due := int(float64(topics) * time.Since(start).Seconds()); sent < due; sent++ {
			if once && sent == topics {
				return
			}
			i := sent % topics
			r := tables[i].next()
			r.Topic, r.Timestamp = topicName(i), time.Now()
			cl.Produce(ctx, r, nil)
		}
	}
}
