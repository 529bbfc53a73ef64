package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"sluice.io/sluice/api"
	"sluice.io/sluice/cmd/sluice/node/configcheck"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
)

// isMirror reports whether the node belongs to `sluice mirror`. It is then the only node, and the mirror saves its connectors.
func (n *Node) isMirror() bool { return n.direct != nil || len(n.o.Settings.Mirror.Sources) > 0 }

func (n *Node) createProbes() {
	n.kafkaProbe = &probe{service: "Kafka", contact: n.checkBroker, check: n.pingBroker, recovered: n.recordOutage}
	n.lakeProbe = &probe{service: "the lake", contact: n.contactLake, check: n.pingLake, recovered: n.recordOutage}
}

func (n *Node) pingBroker(ctx context.Context) error {
	if n.isMirror() { // no other node could take over
		return nil
	}
	client, err := n.clients.with(ctx, nil)
	if err != nil {
		return err
	}
	return client.Ping(ctx)
}

func (n *Node) pingLake(ctx context.Context) error {
	if recorder := n.recorder.Load(); recorder != nil {
		return recorder.Probe(ctx)
	}
	return nil
}

func (n *Node) runProbes(ctx context.Context) error {
	var wg sync.WaitGroup
	wg.Go(func() { n.kafkaProbe.run(ctx, n.log) })
	wg.Go(func() { n.runLakeProbe(ctx) })
	wg.Go(func() { n.watchBrokers(ctx) })
	wg.Go(func() { n.watchConfigs(ctx) })
	wg.Go(func() { n.retestWrites(ctx) })
	wg.Wait()
	return nil
}

func (n *Node) runLakeProbe(ctx context.Context) {
	if n.lakeProbe.awaitsPeers {
		select {
		case <-n.recorder.Load().Started():
		case <-ctx.Done():
			return
		}
	}

	n.lakeProbe.run(ctx, n.log)
}

// watchConfigs checks which connectors the node can load, until ctx ends.
func (n *Node) watchConfigs(ctx context.Context) {
	if n.isMirror() { // no other node could take over
		return
	}

	select {
	case <-n.coord.Ready():
		n.configs.Run(ctx, configcheck.Options{Cluster: n.coord, Defaults: n.connectors.Defaults, Parse: n.connectors.Load, Log: n.log})
	case <-ctx.Done():
	}
}

// retestWrites repeats the node's failed writes until ctx ends. A single node keeps its tasks, so their own attempts are enough.
func (n *Node) retestWrites(ctx context.Context) {
	for delay.Sleep(ctx, probeInterval) {
		if len(n.coord.Members()) > 1 && n.coord.HoldsLease() && !n.memory.IsMissing() {
			n.writes.Retest(ctx, n.usesLake)
		}
	}
}

// usesLake reports whether the node or a connector is configured with exactly this URL.
func (n *Node) usesLake(url string) bool {
	return url == n.o.Settings.LakeURL || slices.Contains(n.connectors.Graph().Lakes(), url)
}

func (n *Node) noteOthersReach(others cluster.Reached) {
	n.kafkaProbe.noteOthers(others.Kafka)
	n.lakeProbe.noteOthers(others.Lake)
}

// fitness returns whether the node reaches what its tasks need, without waiting.
func (n *Node) fitness() cluster.Fitness {
	kafka, kafkaErr := n.kafkaProbe.result()
	lake, lakeErr := n.lakeProbe.result()
	f := cluster.Fitness{Kafka: kafka, Lake: lake, KafkaOutage: n.kafkaProbe.failingFor(), LakeOutage: n.lakeProbe.failingFor()}
	missing := n.kafkaProbe.missing.Load()
	if kafka == cluster.Reachable && missing != nil {
		f.Kafka = cluster.Partial
		f.Blocked = missing.blocked
	}

	if recorder := n.recorder.Load(); recorder != nil {
		if verdict, reason := recorder.Verdict(); lake == cluster.Reachable || verdict == cluster.DifferentLake {
			f.Lake = verdict
			f.Reason = reason
		}
	}

	switch {
	case f.Lake == cluster.DifferentLake:
	case kafkaErr != nil:
		f.Reason = fmt.Sprintf("it cannot reach Kafka, so check kafka.bootstrap.servers, the brokers and the network: %.500v", kafkaErr)
	case lakeErr != nil:
		f.Reason = fmt.Sprintf("it cannot reach the lake, so check lake.url, the credentials and the network: %.500v", lakeErr)
	case f.Kafka == cluster.Partial:
		f.Reason = missing.reason()
	case kafka == cluster.NotProbed:
		f.Reason = "it is still connecting to Kafka"
	case lake == cluster.NotProbed:
		f.Reason = "it is still connecting to the lake"
	}

	n.configs.AddTo(&f)
	if w := n.running.Load(); w != nil {
		f.Configs.Salts = w.Salts()
	}
	return f
}

// checkFitness returns an error if the node's own settings or surroundings are probably wrong, so that a rolling restart stops at this
// node. An outage that affects all nodes is no reason to take the REST API out of a load balancer.
func (n *Node) checkFitness() error {
	f := n.fitness()
	comparing := f.Lake == cluster.NotProbed && len(n.coord.Members()) > 1
	lacksLake := n.lakeProbe.owesContact() || n.lakeProbe.onlyOthersReach()
	if f.Lake == cluster.DifferentLake || comparing || lacksLake || n.kafkaProbe.onlyOthersReach() {
		return fmt.Errorf("%w: %s", api.ErrStarting, f.Reason)
	}

	// The bootstrap address may answer although the addresses that the brokers advertise do not.
	if !n.kafkaProbe.brokersChecked.Load() && n.kafkaProbe.othersReach() {
		return fmt.Errorf("%w: %s", api.ErrStarting, cmp.Or(f.Reason, "it is still connecting to Kafka's brokers"))
	}

	if err := n.configs.CheckStart(); err != nil && len(n.coord.Members()) > 1 {
		return fmt.Errorf("%w: %w", api.ErrStarting, err)
	}
	return nil
}
