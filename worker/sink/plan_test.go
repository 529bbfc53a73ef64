package sink

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/class"
)

func TestAPlanHasTheTopicsThatExistAndWaitsForTheOthers(t *testing.T) {
	t.Parallel()

	s := newEmptyScene(t, "")
	s.startBroker()

	for settings, want := range map[string]string{
		"topics=u,t":   "t:2 u:2 <nil>",
		"topics=t,x,y": "t:2 waiting for topics that do not exist yet: x, y",
		"topics= topics.regex=[tu] topics.exclude=t": "u:2 <nil>",
		"topics= topics.regex=t topics.exclude=t":    `waiting * and not topics.exclude "t": *`,
		"topics= topics.regex=x":                     `waiting * topics.regex "x": *`,
	} {
		for _, removals := range [][]cluster.Removal{nil, {{}}} {
			planned, got := s.with(settings), ""
			planned.agreed.Removals = removals
			topics, tasks, err := planned.Plan(t.Context(), s.node)
			for _, topic := range topics {
				got += fmt.Sprintf("%s:%d ", topic.Name, topic.Partitions)
				expect.Equal(t, topic.ID != "", true)
			}

			wantText(t, got+fmt.Sprint(err), want, settings)
			expect.Equal(t, len(tasks) > 0, len(topics) > 0, settings)
			expect.Equal(t, tasks == nil, len(topics) == 0 && removals == nil, settings, "nil keeps the present tasks")
		}
	}
}

// withTopics is a cluster that has stored the topics of an earlier plan.
type withTopics struct {
	class.Cluster
	topics []cluster.Topic
}

func (c withTopics) Topics(string) []cluster.Topic { return c.topics }

func TestADeniedTopicDoesNotHoldUpTheOthers(t *testing.T) {
	t.Parallel()

	s := newEmptyScene(t, "")
	b := s.startBroker()
	answer := expect.Must(kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), b.Client()))
	for _, name := range []string{"denied", "revoked"} {
		answer.Topics = append(answer.Topics, kmsg.MetadataResponseTopic{Topic: &name, ErrorCode: kerr.TopicAuthorizationFailed.Code})
	}

	b.ControlKey(kmsg.Metadata.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		own := *answer
		own.SetVersion(request.GetVersion())
		return &own, nil, true
	})

	s.node.Cluster = withTopics{s.node.Cluster, []cluster.Topic{{Name: "removed"}, {Name: "revoked", Partitions: 3}, {Name: "t"}}}
	_, tasks, err := s.with("topics=denied,revoked,t,u").Plan(t.Context(), s.node)
	expect.Error(t, err, "Describe permission on the topic denied, revoked")

	partitions := map[string]int{}
	for _, task := range tasks {
		partitions[task.ID.Topic] += len(task.Partitions)
	}
	expect.Prints(t, partitions, "map[:0 revoked:3 t:2 u:2]")
}

func TestAPlanKeepsTheNoticesOfItsConfigurationUpToDate(t *testing.T) {
	t.Parallel()

	s := newEmptyScene(t, "")
	s.startBroker()
	for _, key := range []notice.Key{
		{Kind: kindGap, Table: "gone"}, {Kind: kindEmptied, Table: "gone", Subject: "a"}, {Kind: "column-held", Table: "gone", Subject: "a"},
		unfinishedKey("t"), apitypes.RebuildNoticeKey(apitypes.KindRebuildRunning, "gone"),
	} {
		s.board.Raise(notice.Notice{Key: key})
	}

	const fix, unused = "| sluice connector put c --patch ", "topic.override.x.commit.interval.ms="
	check := func(settings, want string) {
		_, _, err := s.with(settings).Plan(t.Context(), s.node)
		expect.NoError(t, err)
		wantText(t, describeNotices(&s.board), want, settings)
	}

	check("", "")
	check("silver.standby.replicas=1", "standby-missing standing: * needs 2 nodes, *. *. "+fix+"silver.standby.replicas=0")
	check("iceberg.tables=a", "properties-ignored standing: LakehouseSink ignores ** "+fix+"iceberg.tables=")
	check("cdc.format= transactions.source=db", "* source standing: transactions.source is set to db, ** "+fix+
		"transactions.source=\n# To keep **")
	check("topics= topics.regex=[tx] "+unused+"900", "override-unused x standing: ** "+fix+unused+"\n# If the name is wrong**")

	s.board.Raise(notice.Notice{Kind: "column-held", Table: "s"})
	s.board.Raise(notice.Notice{Kind: "column-held", Table: "u", Subject: "a"})
	check("", "column-held s: *\ncolumn-held u a: *")
}

func TestFlowsAndPlacementFollowWhichTopicsHaveBronze(t *testing.T) {
	t.Parallel()

	const pattern = "topics= topics.regex=[tu] "
	outputs := func(flows []lineage.Flow) (paths []string) {
		for _, f := range flows {
			paths = append(paths, f.Output.Path)
		}
		return paths
	}

	s := newEmptyScene(t, "silver.path=s/${topic}")
	for settings, want := range map[string]string{
		pattern:            "[bronze/t s/t bronze/u s/u] [bronze/${topic} s/${topic}] false",
		pattern + noBronze: "[s/t s/u] [s/${topic}] true",
		pattern + noBronze + "topic.override.u.bronze.enabled=true": "[s/t bronze/u s/u] * false",
		"topics=t topic.override.t." + noBronze:                     "[s/t] * true",
	} {
		c := s.with(settings)
		wantText(t, fmt.Sprint(outputs(c.Flows([]string{"t", "u", "former"}, nil)), outputs(c.ExpectedFlows()), c.Spreads()), want, settings)
	}

	c := s.with("topics=t")
	c.agreed.Removals = []cluster.Removal{{}, {Config: s.sink.agreed.Config, Finishing: []string{"t", "u"}}}
	expect.Prints(t, outputs(c.Flows(nil, nil)), "[bronze/t s/t bronze/u s/u]", "a removed topic is being finished")
}

func TestATaskHasItsStageAndItsSettings(t *testing.T) {
	t.Parallel()

	c := newEmptyScene(t, noBronze+"tasks.max=1 topic.override.u.commit.interval.ms=900").sink
	topic, id := cluster.Topic{Name: "u"}, cluster.TaskID{Kind: cluster.PartitionTask, Topic: "u"}
	expect.Equal(t, BronzeStage(c.Sink, id, topic, []int32{1}), class.Stage{
		Task:       id,
		Kind:       lineage.BronzeClaim,
		Lake:       "mem://lake",
		Path:       c.OffsetsTable("u"),
		Leading:    "s",
		Topics:     []cluster.Topic{topic},
		Partitions: []int32{1},
		Sink:       c.Sink,
		Interval:   900 * time.Millisecond,
	})
	expect.Equal(t, SilverStage(c.Sink, id, cluster.Topic{Name: "t"}, topic).Tables, []string{c.OffsetsTable("t"), c.OffsetsTable("u")})

	expect.Equal(t, c.forTask(cluster.Task{ID: id}), c)
	expect.Equal(t, expect.Must(c.Silver(cluster.Task{ID: id})), nil)
	expect.Equal(t, c.forTask(cluster.Task{ID: cluster.TaskID{Kind: cluster.TableTask, Table: "former"}, Topics: c.Topics}), nil)
}

func TestWrongSettingsForKafkaAreInvalidButAnOutageIsNot(t *testing.T) {
	t.Parallel()

	for cause, want := range map[error]bool{&kafka.ConfigError{}: true, errors.New("no broker"): false} {
		node := class.Node{Kafka: func(context.Context, map[string]string) (*kafka.Client, error) { return nil, cause }}
		_, err := newEmptyScene(t, "").sink.findTopics(t.Context(), node)
		expect.Equal(t, errors.Is(err, cluster.ErrInvalid), want, cause)
	}
}
