package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
)

// brokerTimeout is how long each broker may take to answer a probe.
const brokerTimeout = 4 * time.Second

// contactPoll is how often a starting node looks whether it has reached Kafka, and can go on to its brokers.
const contactPoll = 50 * time.Millisecond

// missingBrokers describes the brokers that the cluster of Kafka lists as running, but that this node does not reach.
type missingBrokers struct {
	addresses string
	cause     error
	blocked   []cluster.TaskID // the tasks that need one of them, whichever node owns them
}

func (m *missingBrokers) reason() string {
	return fmt.Sprintf("it cannot reach the Kafka broker %s, so check that broker, its advertised.listeners and the network: %.500v",
		m.addresses, m.cause)
}

// watchBrokers probes each broker until ctx ends. The probe of Kafka as a whole is content with any of them.
func (n *Node) watchBrokers(ctx context.Context) {
	for pause := time.Duration(0); delay.Sleep(ctx, pause); {
		reach, _ := n.kafkaProbe.result()
		pause = probeInterval
		if reach == cluster.NotProbed {
			pause = contactPoll
		}
		if reach != cluster.Reachable {
			continue
		}

		missing, err := n.findMissingBrokers(ctx)
		if err != nil { // the probe of Kafka reports a failure that lasts
			continue
		}

		switch before := n.kafkaProbe.missing.Swap(missing); {
		case missing != nil && (before == nil || before.addresses != missing.addresses):
			n.log.Warn("this node cannot reach a Kafka broker; the tasks that need it wait, or move to nodes that can",
				"broker", missing.addresses, "error", missing.cause)
		case missing == nil && before != nil:
			n.log.Info("this node reaches all running Kafka brokers again")
		}

		if !n.kafkaProbe.brokersChecked.Load() && (missing == nil || n.othersMissBrokers(ctx)) {
			n.kafkaProbe.brokersChecked.Store(true)
		}
	}
}

// othersMissBrokers reports whether other nodes reach some of the brokers, but none reaches all.
func (n *Node) othersMissBrokers(ctx context.Context) bool {
	reaches := map[cluster.Reach]bool{}
	for _, c := range n.coord.Conditions(ctx) {
		if c.Node != n.coord.NodeID() && c.Problem == "" {
			reaches[c.Fitness.Kafka] = true
		}
	}
	return reaches[cluster.Partial] && !reaches[cluster.Reachable]
}

// findMissingBrokers returns nil if all brokers answer.
func (n *Node) findMissingBrokers(ctx context.Context) (*missingBrokers, error) {
	if n.isMirror() { // no other node could take over, and its broker may not be started yet
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout+probeTimeout)
	defer cancel()

	client, err := n.clients.with(ctx, nil)
	if err != nil {
		return nil, err
	}
	unreachable, err := client.Unreachable(ctx, brokerTimeout)
	if err != nil || len(unreachable) == 0 {
		return nil, err
	}

	needs := n.brokerNeeds()
	leaders, err := client.Leaders(ctx, topicsOf(needs)...)
	if err != nil {
		return nil, err
	}

	addresses := slices.Sorted(maps.Keys(unreachable))
	missing := &missingBrokers{addresses: strings.Join(addresses, " and "), cause: unreachable[addresses[0]]}
	for _, need := range needs {
		if need.includes(addresses, leaders) {
			missing.blocked = append(missing.blocked, need.task.ID)
		}
	}

	return missing, nil
}

// silentBrokers returns a remark for the doctor about each broker that does not answer. It is an error if no other broker leads a
// partition of the topics, because the node could then read nothing.
func silentBrokers(ctx context.Context, client *kafka.Client, topics []kafka.Topic) (remarks string, err error) {
	unreachable, _ := client.Unreachable(ctx, brokerTimeout) // the caller has just checked Kafka as a whole
	if len(unreachable) == 0 {
		return "", nil
	}

	addresses := slices.Sorted(maps.Keys(unreachable))
	for _, address := range addresses {
		remarks += fmt.Sprintf("; the broker %s does not answer, so its partitions cannot be used from here", address)
	}

	leaders, err := client.Leaders(ctx, convertAll(topics, func(t kafka.Topic) string { return t.Name })...)
	if err != nil {
		return "", err
	}

	for _, partitions := range leaders {
		for _, leader := range partitions {
			if unreachable[leader] == nil {
				return remarks, nil
			}
		}
	}

	return "", fmt.Errorf("the bootstrap server answers, but directs its clients to %s, which cannot be reached from here (%w): set the "+
		"broker's advertised.listeners to an address that this node can reach", strings.Join(addresses, " and "), unreachable[addresses[0]])
}

// brokerNeed says which brokers a task needs, in addition to the leaders of its own partitions.
type brokerNeed struct {
	task cluster.Task
	// all is set for the tasks of sources and event stores. They use several topics and a coordinator, which may be on any broker.
	all bool
	// deadLetters is the topic to which the task writes failed records, or "".
	deadLetters string
}

// brokerNeeds returns the needs of all tasks in the cluster.
func (n *Node) brokerNeeds() []brokerNeed {
	var needs []brokerNeed
	defaults := n.connectors.Defaults.ForTasks()
	for _, c := range n.coord.Connectors() {
		tasks, err := n.coord.Tasks(c.Name)
		if err != nil { // it was deleted meanwhile
			continue
		}

		all := n.connectors.Placement(c).AllBrokers
		var deadLetters string
		if sink, err := config.Parse(c.Named().Config, defaults); err == nil {
			deadLetters = sink.DLQTopic
		}
		for _, t := range tasks {
			needs = append(needs, brokerNeed{task: t, all: all && t.ID.Kind == cluster.PartitionTask, deadLetters: deadLetters})
		}
	}

	return needs
}

// topicsOf returns the topics whose leaders decide which brokers the tasks need.
func topicsOf(needs []brokerNeed) []string {
	topics := map[string]bool{}
	for _, need := range needs {
		if !need.task.ID.IsDebeziumTask() {
			topics[need.task.ID.Topic] = true
		}
		topics[need.deadLetters] = true
	}
	delete(topics, "")
	return slices.Sorted(maps.Keys(topics))
}

// includes reports whether the task needs one of the brokers at some addresses, given the leaders of partitions by topic.
func (need brokerNeed) includes(addresses []string, leaders map[string]map[int32]string) bool {
	used := slices.Collect(maps.Values(leaders[need.deadLetters]))
	for _, p := range need.task.Partitions {
		used = append(used, leaders[need.task.ID.Topic][p])
	}
	return need.all || slices.ContainsFunc(used, func(address string) bool { return slices.Contains(addresses, address) })
}
