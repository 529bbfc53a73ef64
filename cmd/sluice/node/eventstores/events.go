// Package eventstores answers for all event stores of the cluster, on any node. It forwards a command to the owner of its partition, and
// reads streams of events from the topics.
package eventstores

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
	"uuid"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker"
)

// Cluster is the part of the coordinator that Stores needs.
type Cluster interface {
	Connector(name string) (cluster.Connector, error)
	Status(name string) (cluster.ConnectorStatus, error)
	// Sync waits until this node knows what the cluster has agreed on.
	Sync(ctx context.Context) error
	// Ask sends a request to another node, which passes it to Answer.
	Ask(ctx context.Context, node string, body []byte) ([]byte, error)
}

// Options configure Stores.
type Options struct {
	// Activity records erasures. It may be nil.
	Activity activity.Recorder

	// Node is this node's id.
	Node    string
	Cluster Cluster
	Worker  *worker.Runtime
	// Defaults are those for tasks.
	Defaults config.Defaults
	// LakeURL is the node's lake, and Lake opens it.
	LakeURL string
	Lake    func(ctx context.Context, url string) (objstore.Bucket, error)
	// Kafka returns a client with the node's properties and the overrides.
	Kafka func(ctx context.Context, overrides map[string]string) (*kafka.Client, error)
	// HandlerHosts are the hosts that may decide on commands.
	HandlerHosts []string
}

// Stores answers for all event stores of the cluster, on any node.
type Stores struct {
	o Options

	forwards  chan struct{} // as many as may be on their way to other nodes
	followers chan struct{} // as many as may follow
	tables    *sql.Tables   // of the node's lake
	gaps      gaps

	mu     sync.Mutex
	parsed map[string]parsedStore
}

// mostForwards limits the concurrent requests to other nodes. An owner writes all waiting requests in one batch, so
// more would not be faster.
const mostForwards = 48

type parsedStore struct {
	version uint64
	*config.EventStore
}

// New returns the event stores as a node sees them.
func New(o Options) *Stores {
	return &Stores{
		o:         o,
		parsed:    map[string]parsedStore{},
		forwards:  make(chan struct{}, mostForwards),
		followers: make(chan struct{}, mostFollowers),
		tables:    sql.NewTables(func(ctx context.Context) (objstore.Bucket, error) { return o.Lake(ctx, o.LakeURL) }),
	}
}

// find returns the configuration of a store.
func (s *Stores) find(ctx context.Context, name string) (*config.EventStore, error) {
	c, err := s.o.Cluster.Connector(name)
	if err != nil { // it may have been created a moment ago, on another node
		if err := s.o.Cluster.Sync(ctx); err != nil {
			return nil, ask.Faultf(ask.Unavailable, "this node does not know yet whether there is an event store %s: %v", name, err)
		}
		c, err = s.o.Cluster.Connector(name)
	}

	if err != nil || !config.IsEventStore(c.Config) {
		return nil, ask.Faultf(ask.Unknown, "there is no event store %s", name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	if have := s.parsed[name]; have.version == c.Version && have.EventStore != nil {
		return have.EventStore, nil
	}
	cfg, err := config.ParseEventStore(c.Named().Config, s.o.Defaults)
	if err != nil {
		return nil, err
	}
	s.parsed[name] = parsedStore{c.Version, cfg}
	return cfg, nil
}

// Table implements apievents.Store.
func (s *Stores) Table(ctx context.Context, store string) (string, error) {
	cfg, err := s.find(ctx, store)
	if err != nil {
		return "", err
	}
	return cfg.Path, nil
}

// Model implements apievents.Store.
func (s *Stores) Model(ctx context.Context, store string) (*eventmodel.Model, error) {
	cfg, err := s.find(ctx, store)
	if err != nil {
		return nil, err
	}
	return cfg.Model, nil
}

// partitionOf returns the partition of a request: that of all of its aggregates.
func partitionOf(cfg *config.EventStore, q *ask.Request) (int32, error) {
	invalid := func(err error) error {
		if no, ok := errors.AsType[*eventmodel.Refused](err); ok {
			return ask.Faultf(ask.Invalid, "%s", no.Text)
		}
		return err
	}

	partition, err := cfg.PartitionOf(q.Type, q.ID)
	if err != nil {
		return 0, invalid(err)
	}

	for _, one := range q.Together {
		switch p, err := cfg.PartitionOf(one.Type, one.ID); {
		case err != nil:
			return 0, invalid(err)
		case p != partition:
			return 0, ask.Faultf(ask.Rule, "%s %s and %s %s are in different partitions, and a request is atomic only within one: send the "+
				"commands one by one, or create the event store with an events.route that groups what changes together, such as id.split('/')[0] for "+
				"acme/order-7 and acme/order-8",
				q.Type, q.ID, one.Type, one.ID)
		}
	}

	return partition, nil
}

// ownerTimeout is the maximum time that a request waits for a partition without an owner.
const ownerTimeout = 10 * time.Second

// Do implements apievents.Store. The owner of the aggregate's partition decides. While the partition is moving the
// request is repeated. If the first attempt may have been executed, it is repeated only with an expected version, which
// allows detecting that at any time.
func (s *Stores) Do(ctx context.Context, q *ask.Request) (*ask.Answer, error) {
	cfg, err := s.find(ctx, q.Store)
	if err != nil {
		return nil, err
	}

	q.Again = q.Key != ""
	if !q.Again && q.Writes() {
		q.Key = uuid.New().String()
	}
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()

	partition, err := partitionOf(cfg, q)
	if err != nil {
		return nil, err
	}

	doubt := false
	for pause := 5 * time.Millisecond; ; pause = delay.Double(pause, 50*time.Millisecond) {
		a, again, err := s.askOwner(ctx, cfg, partition, q)
		if !again {
			return a, err
		}

		if no, ok := errors.AsType[*ask.Fault](err); ok && no.Reason == ask.Doubt {
			if q.Expected == nil || *q.Expected < 0 {
				return nil, err
			}
			doubt = true
		}

		q.Again = q.Again || doubt
		if !delay.Sleep(ctx, pause) {
			if doubt {
				return nil, ask.Faultf(ask.Doubt, "it is not yet known whether the events were written: send the request again with the same "+
					"Idempotency-Key")
			}
			return nil, err
		}
	}
}

// askOwner sends a request to the node that owns a partition. again reports that the next owner may answer it.
func (s *Stores) askOwner(ctx context.Context, cfg *config.EventStore, partition int32, q *ask.Request) (a *ask.Answer, again bool,
	err error) {
	if p := s.o.Worker.EventStores().Get(cfg.Name, partition); p != nil {
		a, err := p.Do(ctx, q)
		return a, retryable(err), err
	}

	st, err := s.o.Cluster.Status(cfg.Name)
	if err != nil {
		return nil, false, ask.Faultf(ask.Unknown, "there is no event store %s", cfg.Name)
	}
	if st.State == cluster.Paused || st.State == cluster.Stopped {
		return nil, false, ask.Faultf(ask.Unavailable, "event store %s is %s", cfg.Name, st.State)
	}

	id := worker.CommandTask(cfg, partition)
	i := slices.IndexFunc(st.Tasks, func(t cluster.TaskStatus) bool { return t.ID == id })
	if i < 0 || st.Tasks[i].Node == "" || st.Tasks[i].Node == s.o.Node || st.Tasks[i].State == cluster.Failed {
		why := "has no owner yet"
		if i >= 0 && st.Tasks[i].Trace != "" {
			why = "cannot be written to: " + st.Tasks[i].Trace
		}
		failed := st.State == cluster.Failed || (i >= 0 && st.Tasks[i].State == cluster.Failed)
		return nil, !failed, ask.Faultf(ask.Unavailable, "partition %d of event store %s %s", partition, cfg.Name, why)
	}

	select {
	case s.forwards <- struct{}{}:
		defer func() { <-s.forwards }()
	case <-ctx.Done():
		return nil, false, ask.Faultf(ask.Unavailable, "too many requests are waiting for node %s; nothing was written: send the request "+
			"again later",
			st.Tasks[i].Node)
	}

	done, err := cluster.Call[worked](ctx, s.o.Cluster, st.Tasks[i].Node, work{Partition: partition, Request: q})
	if err != nil && q.Writes() {
		return nil, true, ask.Faultf(ask.Doubt, "%v", err)
	}
	if err != nil {
		return nil, true, ask.Faultf(ask.Unavailable, "%v", err)
	}

	if done.Fault != nil {
		return nil, retryable(done.Fault), done.Fault
	}
	return done.Answer, false, nil
}

// retryable reports whether an owner's refusal is one of the moment.
func retryable(err error) bool {
	var no *ask.Fault
	return errors.As(err, &no) && !no.Lasting && (no.Reason == ask.Unavailable || no.Reason == ask.Doubt)
}

// work is a request between nodes, and worked the answer.
type (
	work struct {
		Partition int32        `json:"partition"`
		Request   *ask.Request `json:"request"`
	}
	worked struct {
		Answer *ask.Answer `json:"answer,omitempty"`
		Fault  *ask.Fault  `json:"fault,omitempty"`
	}
)

// Handler answers the requests that other nodes forward to this one. w is nil while the node is starting.
func Handler(node string, w *worker.Runtime) cluster.CallHandler {
	return cluster.HandleCall(func(ctx context.Context, q work) (worked, error) { return answer(ctx, node, w, q) })
}

func answer(ctx context.Context, node string, w *worker.Runtime, q work) (out worked, err error) {
	if q.Request == nil {
		return out, cluster.ErrUnknownCall
	}
	if w == nil {
		out.Fault = ask.Faultf(ask.Unavailable, "node %s is starting", node)
		return out, nil
	}

	p := w.EventStores().Get(q.Request.Store, q.Partition)
	if p == nil {
		out.Fault = ask.Faultf(ask.Unavailable, "partition %d of event store %s is not on node %s", q.Partition, q.Request.Store, node)
		return out, nil
	}

	a, err := p.Do(ctx, q.Request)
	if err != nil && !errors.As(err, &out.Fault) {
		return out, err
	}
	out.Answer = a
	return out, nil
}
