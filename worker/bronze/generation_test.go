package bronze

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/expect"
)

// Ids of topics whose numbers are 1, 2 and 3: a number is half of the first eight bytes.
const (
	firstTopic  = "AAAAAAAAAAIAAAAAAAAAAA"
	secondTopic = "AAAAAAAAAAQAAAAAAAAAAA"
	thirdTopic  = "AAAAAAAAAAYAAAAAAAAAAA"

	firstBase = 1_000_000_000_000
)

func onTopic(id string) func(*Options) { return func(o *Options) { o.TopicID = id } }

func continuation(id string, partitions int32) Continuation {
	return Continuation{Connector: "c", Topic: kafka.Topic{Name: testTopic, ID: id, Partitions: partitions}, Lossless: true}
}

func beginGeneration(t *testing.T, lake objstore.Bucket, c Continuation) bool {
	t.Helper()
	began, err := BeginGeneration(t.Context(), snapshotOf(t, lake).Table(), c)
	if err != nil {
		t.Fatal(err)
	}
	return began
}

// Tables store these names, so every later release must read them.
func TestGoldenGenerations(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake, onTopic(firstTopic)).commit(record(0, 0, "v"), record(1, 7, "v"))
		beginGeneration(t, lake, continuation(secondTopic, 3))
		beginGeneration(t, lake, continuation(thirdTopic, 1))
		got := map[string]int64{}
		for x := range snapshotOf(t, lake).Txns() {
			got[x.AppID] = x.Version
		}

		want := map[string]int64{
			"sluice/c/shop.t/id":                     1,
			"sluice-generation/shop.t/1000000000000": 2,
			"sluice-generation/shop.t/2000000000000": 3,
			"sluice/c/shop.t/0":                      2000000000000,
			"sluice/c/shop.t/1":                      2000000000000,
			"sluice/c/shop.t/2":                      2000000000000,
		}
		if !maps.Equal(got, want) {
			t.Errorf("the table has the txns %v, want %v", got, want)
		}
	})
}

func TestGenerationRefusesFormerWriters(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		former := startNode(t, lake, onTopic(firstTopic), func(o *Options) { o.Connector = "former-name" })
		former.commit(record(1, 0, "v"))
		p := former.join(1) // the new topic does not have this partition
		former.add(p, record(1, 1, "v"))
		beginGeneration(t, lake, continuation(secondTopic, 1))
		pass(testInterval)
		if err := p.Reseek(t.Context()); !errors.Is(err, ErrTopicChanged) {
			t.Errorf("the former writer goes on with %v", err)
		}
		wantTable(t, lake, "1@0", "map[0:1000000000000 1:1000000000000]")
	})
}

func TestGenerationUnderAnotherName(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake, onTopic(firstTopic)).commit(record(0, 0, "v"), record(1, 0, "v"))
		beginGeneration(t, lake, continuation(secondTopic, 1))
		n := startNode(t, lake, onTopic(secondTopic), func(o *Options) { o.Connector = "renamed" })
		n.commit(record(0, firstBase, "v"))
		if got := strings.Join(n.takeAnnounced(), "; "); !strings.Contains(got, "mirror shop.t map[0:1]") {
			t.Errorf("the group does not get Kafka's offset 1: %s", got)
		}

		wantTable(t, lake, "0@0 0@1000000000000 1@0", "map[0:1000000000001 1:1000000000000]")
		s := snapshotOf(t, lake)
		if got := fmt.Sprint(KafkaOffsets(s, "c", testTopic), TopicNumbers(s)); got != "map[0:1] [1]" {
			t.Errorf("Kafka's offsets and the first topic are %s", got)
		}
	})
}

func TestGenerationBeginsOnlyWhenNeeded(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake, onTopic(firstTopic)).commit(record(0, 0, "v"))
		if beginGeneration(t, lake, continuation(firstTopic, 2)) {
			t.Error("a topic that has only gained a partition begins a generation")
		}

		withoutID := continuation("", 2)
		withoutID.Restarted = true
		withoutID.Lossless = false
		if !beginGeneration(t, lake, withoutID) || beginGeneration(t, lake, withoutID) {
			t.Error("two calls must begin exactly one generation")
		}

		gaps := OpenGaps(snapshotOf(t, lake), testTopic)
		if len(gaps) != 2 || !gaps[0].PrecedesGeneration() || !gaps[1].PrecedesGeneration() {
			t.Errorf("the gaps are %+v, want one before the generation in each partition", gaps)
		}
	})
}

func TestSameGenerations(t *testing.T) {
	after := func(ids ...string) *delta.Snapshot {
		table := tableForGaps(t)
		for _, id := range ids {
			c := continuation(id, 1)
			c.Restarted = true
			if _, err := BeginGeneration(t.Context(), table, c); err != nil {
				t.Fatal(err)
			}
		}
		return table.Cached()
	}

	both := after(secondTopic, thirdTopic)
	if !SameGenerations(both, after(secondTopic)) {
		t.Error("a table that has not continued yet differs")
	}
	if SameGenerations(both, after(thirdTopic)) {
		t.Error("a table that has left out a topic has other records at the same offsets")
	}
}

func TestEveryCommitOfAGenerationMirrorsKafkasOffsets(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		options := TableOptions(testTopic)
		options.Progress = []delta.Txn{{AppID: generationPrefix + testTopic + "/100", Version: TopicNumber(topicA)}}
		expect.Must(delta.Create(t.Context(), lake, testPath, options))

		n := startNode(t, lake, func(o *Options) { o.ChangeCache = nil })
		p := n.join(0)
		for offset := range int64(2) {
			n.add(p, record(0, 100+offset, "v"))
			pass(testInterval)
		}
		n.wantAnnounced("mirror shop.t map[0:1]", "mirror shop.t map[0:2]")
	})
}
