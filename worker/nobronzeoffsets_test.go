package worker

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/controlplane"
)

// stoppedCluster is what the control plane sees of an eventCluster whose sink is stopped.
type stoppedCluster struct {
	class.Cluster
	c *eventCluster
}

func (s stoppedCluster) Connectors() []cluster.Connector         { return []cluster.Connector{s.c.sink} }
func (s stoppedCluster) Reporter(string, uint64) notice.Reporter { return &s.c.nodes[0].notices }

func (s stoppedCluster) Connector(string) (cluster.Connector, error) {
	sink := s.c.sink
	sink.Target = cluster.TargetStopped
	return sink, nil
}

func (c *eventCluster) controlPlane() *controlplane.Connectors {
	return &controlplane.Connectors{
		Cluster: stoppedCluster{c: c},
		Lake:    func(context.Context, string) (objstore.Bucket, error) { return c.lake, nil },
		Kafka: func(ctx context.Context, overrides map[string]string) (*kafka.Client, error) {
			client, release, err := sinkHost{c.nodes[0].rt}.Kafka(ctx, overrides)
			if err == nil {
				c.Cleanup(release)
			}
			return client, err
		},
	}
}

func (c *eventCluster) offsetsAfter(rounds int64) (offsets []class.Offset) {
	for partition, share := range c.shares {
		offsets = append(offsets, class.Offset{Topic: topic, Partition: int32(partition), Next: rounds * share})
	}
	return offsets
}

// move stops the sink, and moves all partitions to a round.
func (c *eventCluster) move(to int64) {
	c.Helper()
	c.stop()
	if err := c.controlPlane().Move(c.Context(), c.sink, c.offsetsAfter(to)); err != nil {
		c.Fatal(err)
	}
}

// awaitOffset waits until the control plane shows all partitions at a round.
func (c *eventCluster) awaitOffset(want int64) {
	c.Helper()
	until(c.T, "the offset is shown", func() bool {
		offsets, err := c.controlPlane().Offsets(c.Context(), c.sink)
		return err == nil && slices.Equal(offsets, c.offsetsAfter(want))
	})
}

func TestWithoutBronzeAResetFillsAGap(t *testing.T) {
	t.Parallel()
	for name, test := range layouts(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startUnevenCluster(t, mem.New("lake"), 1, test.settings...)
			hasGap := func() bool { return len(c.nodes[0].notices.Keys("bronze-gap")) > 0 }
			c.run()
			c.send(10, ofThreeKinds)
			c.awaitOffset(10)

			c.stop()
			c.send(20, ofThreeKinds)
			c.move(20)
			c.run()
			c.awaitOnce(20*perRound, test.tables...)
			until(t, "the gap has a notice", hasGap)

			for range 2 { // No new record arrives, and the second reset finds nothing missing.
				c.move(5)
				c.awaitOffset(5)
				c.run()
				c.awaitOffset(30)
				c.awaitOnce(30*perRound, test.tables...)
				until(t, "the gap is closed", func() bool { return !hasGap() })
			}

			c.send(5, ofThreeKinds)
			c.awaitOffset(35)
			c.awaitOnce(35*perRound, test.tables...)
		})
	}
}

func TestWithoutBronzeARecreatedTopicNeedsANewGeneration(t *testing.T) {
	t.Parallel()
	c := startUnevenCluster(t, mem.New("lake"), 1)
	c.run()
	c.send(4, pageView)
	c.awaitOnce(4*perRound, visitsTable)

	c.recreateTopic()
	c.send(6, pageView)
	c.run()
	until(t, "the task fails", func() bool { return strings.Contains(c.traces(), "deleted and created again") })

	c.stop()
	if _, err := c.controlPlane().Continue(t.Context(), c.sink, class.ContinueOptions{}); err != nil {
		t.Fatal(err)
	}
	c.run()
	c.awaitOnce(10*perRound, visitsTable)
	c.awaitOffset(6)
}

func TestWithoutBronzeALateStartIsKept(t *testing.T) {
	t.Parallel()
	c := startUnevenCluster(t, mem.New("lake"), 1, "consumer.override.auto.offset.reset", "latest")
	c.send(5, pageView)
	c.run()
	c.awaitOffset(5)

	c.stop()
	c.send(3, pageView)
	c.run()
	c.awaitOnce(3*perRound, visitsTable)
}

func TestWithoutBronzeADeletedTableIsFilledFromKafka(t *testing.T) {
	t.Parallel()
	c := startUnevenCluster(t, mem.New("lake"), 1)
	c.run()
	c.send(5, pageView)
	c.awaitOffset(5)

	c.assign(0, c.partitionsOf(0))
	until(t, "the table task has ended", func() bool { return len(c.nodes[0].rt.Stats().Tables) == 0 })
	c.deleteObjects("silver/")
	c.send(5, pageView)
	c.awaitOnce(10*perRound, visitsTable)
}

// The offsets table is new, so only silver can tell that its offsets are those of another topic.
func TestWithoutBronzeATableRefusesAnotherTopicOfItsName(t *testing.T) {
	t.Parallel()
	c := startUnevenCluster(t, mem.New("lake"), 1)
	c.run()
	c.send(4, pageView)
	c.awaitOnce(4*perRound, visitsTable)

	c.recreateTopic()
	c.deleteObjects(visitsTable + "/_sluice/offsets/")
	c.send(6, pageView)
	c.run()
	until(t, "the task fails", func() bool { return strings.Contains(c.traces(), "has the offsets of another topic") })
	c.awaitOnce(4*perRound, visitsTable)
}

// recreateTopic stops the sink, and replaces its topic with an empty one.
func (c *eventCluster) recreateTopic() {
	c.stop()
	if _, err := kadm.NewClient(c.b.Client()).DeleteTopics(c.Context(), topic); err != nil {
		c.Fatal(err)
	}
	c.b.Forget()
	c.b.Topic(topic, int32(len(c.shares)))
}

func (c *eventCluster) deleteObjects(prefix string) {
	for _, key := range c.objects(prefix) {
		if err := c.lake.Delete(c.Context(), key); err != nil {
			c.Fatal(err)
		}
	}
}

// switchBronze sets bronze.enabled, and waits until the topic has been handed over.
func (c *eventCluster) switchBronze(enabled bool) {
	c.Helper()
	c.stop()
	c.configure("bronze.enabled", strconv.FormatBool(enabled))
	cfg, err := config.Parse(c.sink.Named().Config, config.Defaults{})
	if err != nil {
		c.Fatal(err)
	}

	c.run()
	until(c.T, "the topic is handed over", func() bool {
		return bronze.IsInUse(newestOf(c.T, c.lake, cfg.OffsetsTable(topic))) != enabled
	})
}

func TestBronzeIsSwitchedManyTimesOnAQuietTopic(t *testing.T) {
	t.Parallel()
	for name, test := range layouts(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startUnevenCluster(t, mem.New("lake"), 1, test.settings...)
			c.run()

			// There are three switches after each round, so the rounds are written with both settings in turn.
			enabled := false
			for round := range int64(3) {
				c.send(1, ofThreeKinds)
				c.awaitOffset(round + 1)
				c.awaitOnce(c.sent, test.tables...)
				for range 3 {
					enabled = !enabled
					c.switchBronze(enabled)
					c.awaitOffset(round + 1)
				}
			}

			c.stop()
			c.awaitOnce(c.sent, test.tables...)
			if inBronze := c.nodes[0].rows(); inBronze != perRound {
				t.Errorf("bronze has %d records, want only the %d of the second round", inBronze, perRound)
			}
		})
	}
}
