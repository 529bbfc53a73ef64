package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/eventstore/aggregate"
	"sluice.io/sluice/worker/eventstore/aggregate/snapshotstore"
)

// One topic for appends to an owner, and one for appends through a node.
const ownerTopic, restTopic = "events.bench-owner", "events.bench-rest"

// storeClients are numbers of concurrent clients, each of which appends to its own aggregate, on the version that it
// knows.
var storeClients = []int{1, 64, 1024}

// eventStore measures appends of events of some 200 bytes with an expected version: to the owner of one partition,
// through the REST API of a node, and to a table in PostgreSQL with the same checks.
func eventStore(ctx context.Context, o Options) error {
	dir, err := os.MkdirTemp(o.Dir, "sluice-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	addr := o.Kafka
	if addr == "" {
		broker, err := spawn(ctx, nil, "bench", "broker-process", "bronze", "0", "1", formatJSON)
		if err != nil {
			return err
		}
		defer broker.end()

		addr, err = broker.line("ready")
		if err != nil {
			return err
		}
		fmt.Fprintln(o.Out, "the broker keeps events in memory; --kafka names one that writes them to disk before it acknowledges them, as "+
			"PostgreSQL does")
	}

	for _, name := range []string{ownerTopic, restTopic} {
		if err := makeStoreTopic(ctx, addr, name); err != nil {
			return err
		}
	}

	d := time.Duration(o.FreshSeconds) * time.Second / 3
	if err := ownerAppends(ctx, addr, d, o.Out); err != nil {
		return err
	}
	if err := nodeAppends(ctx, addr, dir, d, o.Out); err != nil {
		return err
	}

	if err := rebuild(ctx, addr, filepath.Join(dir, "rebuild"), o); err != nil {
		return err
	}
	if o.Postgres == "" {
		fmt.Fprintln(o.Out, "--postgres names a server to compare with")
		return nil
	}
	return postgresAppends(ctx, o.Postgres, dir, d, o.Out)
}

// makeStoreTopic creates a topic that acknowledges each batch only once it is on disk.
func makeStoreTopic(ctx context.Context, addr, topic string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		return err
	}
	defer cl.Close()

	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, 1, 1

	for name, value := range map[string]string{
		"flush.messages":                 "1",
		"retention.ms":                   "-1",
		"retention.bytes":                "-1",
		"cleanup.policy":                 "delete",
		"unclean.leader.election.enable": "false",
	} {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = name, &value
		t.Configs = append(t.Configs, c)
	}

	req := kmsg.NewCreateTopicsRequest()
	req.TimeoutMillis, req.Topics = 10_000, []kmsg.CreateTopicsRequestTopic{t}
	resp, err := req.RequestWith(ctx, cl)
	if err == nil && len(resp.Topics) == 1 && resp.Topics[0].ErrorCode != 0 {
		err = fmt.Errorf("create topic %s: error %d; it must not exist yet", topic, resp.Topics[0].ErrorCode)
	}
	return err
}

// storeEvent returns the event that a client appends.
func storeEvent(version int64) eventmodel.Event {
	return eventmodel.Event{Type: "Changed", Data: fmt.Appendf(nil, `{"name":"Ana","email":"ana@example.org","n":%d}`, version)}
}

func ownerAppends(ctx context.Context, addr string, d time.Duration, out io.Writer) error {
	c, err := kafka.Dial(ctx, kafka.Properties{"bootstrap.servers": addr}, kafka.Options{})
	if err != nil {
		return err
	}
	defer c.Close()

	p := aggregate.New(aggregate.Options{
		Store:     "bench",
		Client:    c,
		Topic:     ownerTopic,
		Producer:  "sluice/" + ownerTopic + "/0",
		Snapshots: snapshotstore.New(mem.New("bench"), "shelf", "", slog.New(slog.DiscardHandler)),
	})

	ctx, stop := context.WithCancel(ctx)
	var run sync.WaitGroup
	run.Go(func() { _ = p.Run(ctx) })
	defer run.Wait()
	defer stop()

	return appends("one partition", storeClients, d, out, func(client int) func(version int64) error {
		id := fmt.Sprintf("owner-%d", client)
		return func(version int64) error {
			_, err := p.Do(ctx, &ask.Request{
				Store:    "bench",
				Type:     "customer",
				ID:       id,
				Expected: &version,
				Events:   []eventmodel.Event{storeEvent(version)},
			})
			return err
		}
	})
}

// appends lets clients append as fast as they get answers, and prints the number and duration of the appends.
func appends(what string, clients []int, d time.Duration, out io.Writer, client func(int) func(version int64) error) error {
	if err := client(-1)(0); err != nil { // the partition gets its owner
		return err
	}

	first := 0
	for _, n := range clients {
		took, errs := make([][]time.Duration, n), make([]error, n)
		began := time.Now()
		var wg sync.WaitGroup
		for i := range n {
			do := client(first + i)
			wg.Go(func() {
				for version := int64(0); time.Since(began) < d && errs[i] == nil; version++ {
					asked := time.Now()
					errs[i] = do(version)
					took[i] = append(took[i], time.Since(asked))
				}
			})
		}

		wg.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
		first += n
		printAppends(out, what, n, time.Since(began), slices.Concat(took...))
	}

	return nil
}

func printAppends(out io.Writer, what string, clients int, d time.Duration, took []time.Duration) {
	slices.Sort(took)
	ms := func(q float64) float64 { return float64(took[int(q*float64(len(took)-1))].Microseconds()) / 1000 }
	fmt.Fprintf(out, "%-16s %5d clients: %8.0f appends/s, p50 %.2f ms, p99 %.2f ms\n", what, clients, float64(len(took))/d.Seconds(), ms(.5),
		ms(.99))
}

// storeMain is the process of a node with an event store, as sluice serve runs it. It prints the address of its REST
// API and ends with its input.
func storeMain(ctx context.Context, args []string, in io.Reader, out io.Writer) error {
	if len(args) != 2 {
		return errors.New("bench store: a broker and a folder are needed")
	}
	n, life, stop, err := startNode(ctx, args[0], args[1])
	if err != nil {
		return err
	}

	select {
	case <-n.Ready():
		err = put(ctx, n.URL()+"/connectors/bench/config", map[string]string{
			"connector.class":   "EventStore",
			"events.topic":      restTopic,
			"events.partitions": "1",
			"events.model":      `{customer: {events: {Changed: {set: "{'name': data.name, 'email': data.email, 'n': int(data.n)}"}}}}`,
		})

		fmt.Fprintln(out, "up", n.URL())
		_, _ = io.Copy(io.Discard, in)
		p := n.Freshness(0.5, 0.99)
		fmt.Fprintf(out, "fresh p50 %d ms, p99 %d ms\n", p[0].Milliseconds(), p[1].Milliseconds())
	case <-life.Done():
	}

	return errors.Join(err, stop())
}

func nodeAppends(ctx context.Context, addr, dir string, d time.Duration, out io.Writer) error {
	n, err := spawn(ctx, nil, "bench", "store-process", addr, dir)
	if err != nil {
		return err
	}

	url, err := n.line("up")
	if err != nil {
		return err
	}
	h := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}
	defer h.CloseIdleConnections()

	err = appends("REST", storeClients[:2], d, out, func(client int) func(version int64) error {
		at := fmt.Sprintf("%s/sluice/v1/events/bench/customer/rest-%d/events", url, client)
		return func(version int64) error { return postEvent(ctx, h, at, version) }
	})
	if err != nil {
		return errors.Join(err, n.end())
	}

	time.Sleep(2 * time.Second) // the last ones arrive
	_ = n.in.Close()
	if fresh, err := n.line("fresh"); err == nil {
		fmt.Fprintln(out, "read model: from the event to the row", fresh)
	}
	return n.end()
}

func postEvent(ctx context.Context, h *http.Client, url string, version int64) error {
	e, expect := storeEvent(version), http.Header{"If-Match": {strconv.Quote(strconv.FormatInt(version, 10))}}
	if version == 0 {
		expect = http.Header{"If-None-Match": {"*"}}
	}
	return post(ctx, h, url, map[string]any{"event_type": e.Type, "event_data": e.Data}, expect)
}

func post(ctx context.Context, h *http.Client, url string, value any, header http.Header) error {
	body, err := json.Marshal(value)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}

	req.Header = header
	req.Header.Set("Content-Type", "application/json")
	resp, err := h.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, text)
	}
	return err
}
