package sinktask_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
	"sluice.io/sluice/worker/sink/tabletask"
)

// onNode runs a test with one node.
func onNode(t *testing.T, settings string, test func(t *testing.T, c *sinktest.Cluster, n *sinktest.Node)) {
	t.Helper()

	sinktest.Simulate(t, settings, func(c *sinktest.Cluster) {
		n := c.NewNode("n1")
		n.NewNameCheck = tabletask.NewNameCheck
		test(c.T, c, n)
	})
}

// startMerging starts the table task, which merges what bronze has.
func startMerging(c *sinktest.Cluster, n *sinktest.Node) *sinktest.Run {
	return n.Start(c.TableTask(), func(env *sinktask.TaskRun, cfg *config.Sink) error {
		return tabletask.Run(env, cfg, lifecycle.Supervised)
	})
}

func join(n *sinktest.Node, topic kafka.Topic) *sinktask.AppenderGroup {
	run := n.NewRun(sinktest.PartitionTask(topic.Name, 0))
	return expect.Must(n.Groups.Join(run.TaskRun, run.Config, nil, topic))
}

func TestRunsShareAnAppenderOnlyIfTheyWriteTheSame(t *testing.T) {
	const filter = "silver.filter=after.id>0"

	onNode(t, sinktest.NoBronze, func(t *testing.T, c *sinktest.Cluster, n *sinktest.Node) {
		topic := kafka.Topic{Name: "t"}
		n.Append("t", 0, "a1")
		c.Configure(filter)
		first := join(n, topic)
		defer n.Groups.Leave(first)

		isShared := func(with kafka.Topic) bool {
			group := join(n, with)
			n.Groups.Leave(group)
			synctest.Wait()
			return group == first
		}

		expect.Equal(t, isShared(topic), true)
		expect.Equal(t, isShared(topic), true, "after another run has left")
		expect.Equal(t, isShared(kafka.Topic{Name: "u"}), false, "another topic")
		expect.Equal(t, isShared(kafka.Topic{Name: "t", ID: "new"}), false, "a recreated topic")
		c.Configure("")
		expect.Equal(t, isShared(topic), false, "other settings")
		c.Defer("s/a", filter)
		expect.Equal(t, isShared(topic), false, "deferred settings")
	})
}

func TestAnAbortedAppenderDoesNotAffectItsSuccessor(t *testing.T) {
	onNode(t, "", func(t *testing.T, _ *sinktest.Cluster, n *sinktest.Node) {
		topic := kafka.Topic{Name: "t"}
		aborted := join(n, topic)
		n.Groups.Abort(aborted)
		next := join(n, topic)
		defer n.Groups.Leave(next)

		n.Groups.Abort(aborted)
		n.Groups.Leave(aborted)
		last := join(n, topic)
		defer n.Groups.Leave(last)
		expect.Equal(t, []bool{next == aborted, next == last}, []bool{false, true})
	})
}

func TestAnAppenderDoesNotStoreExcludedColumns(t *testing.T) {
	onNode(t, sinktest.Appended+"bronze.columns.exclude=pin", func(t *testing.T, c *sinktest.Cluster, n *sinktest.Node) {
		n.Append("t", 0, `a1,"pin":"secret"`)
		c.Configure("bronze.columns.exclude=")
		startMerging(c, n)

		c.WantRows("s/a", "1")
		for f := range c.Snapshot("s/a").Files() {
			expect.Equal(t, strings.Contains(f.Stats, "secret"), false, f.Stats)
		}
	})
}

func TestTheFiguresOfATopicAndOfItsTasks(t *testing.T) {
	onNode(t, sinktest.Billed+"commit.cost.limit=1000000", func(t *testing.T, c *sinktest.Cluster, n *sinktest.Node) {
		task := sinktest.PartitionTask("t", 0)
		n.Begin(task)
		n.NoteState(task.ID, cluster.Running, "", nil)
		n.NoteState(c.TableTask().ID, cluster.Running, "", nil) // It has not begun.
		n.Append("t", 1, "a1")
		n.Append("t", 0, "a2 { {")

		stats := n.Stats()
		expect.Equal(t, stats.Node, "n1")
		expect.Equal(t, stats.Topics[0].LastCommit.Equal(time.Now()), true)
		expect.Equal(t, stats.Topics, []sinktask.TopicStats{{
			Connector:   "c",
			Topic:       "t",
			Rows:        4,
			Appended:    3,
			Bytes:       expect.Must(c.Lake.Stat(t.Context(), c.Files("bronze/t")[1])).Size,
			Commits:     1,
			Undecodable: 2,
			LastCommit:  stats.Topics[0].LastCommit,
		}})

		expect.Equal(t, stats.Requests["c"].Writes+stats.Requests[""].Writes, int64(n.Requests.Count(storetest.Write|storetest.List)))
		spent := n.Bills.Spending([]string{"c"})["c"]
		expect.Equal(t, []bool{spent.Commits == 2, spent.Writes >= 4}, []bool{true, true}, spent)
		expect.Equal(t, n.Bills.Limited(), []string{"c"})
		expect.Equal(t, []int{len(n.Figures("")), len(n.Figures("c")), len(n.Figures("other"))}, []int{1, 1, 0})
		expect.Equal(t, n.Figures("c")[0].DeadLetters, 2)
	})
}

func TestDeadLettersAreCopiedToTheirTopicWithTheirHeaders(t *testing.T) {
	const settings = "errors.deadletterqueue.topic.name=dlq errors.deadletterqueue.topic.replication.factor=1 " +
		"errors.deadletterqueue.context.headers.enable=true"

	sinktest.Simulate(t, settings, func(c *sinktest.Cluster) {
		c.StartBroker()
		c.NewNode("n1").Append("t", 0, "{")

		ctx, cancel := context.WithTimeout(c.T.Context(), time.Second)
		defer cancel()
		copied := c.Broker.NewClient(kgo.ConsumeTopics("dlq")).PollFetches(ctx).Records()[0]
		expect.Equal(c.T, []any{string(copied.Value), len(copied.Headers) > 0}, []any{"{", true})
	})
}

func TestTheFirstIntervalOfASinkWithoutBronzeIsShorter(t *testing.T) {
	for layout, want := range map[string]time.Duration{"": 5 * time.Second, sinktest.NoBronze: 2 * time.Second} {
		onNode(t, layout+sinktest.Billed+"commit.cost.limit=86400", func(t *testing.T, c *sinktest.Cluster, n *sinktest.Node) {
			n.Append("t", 0, "a1")
			expect.Equal(t, n.PromisedInterval(c.Config, "t"), want)
		})
	}
}
