package bronze

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

// generationPrefix begins the name of the txn that stores a generation: sluice-generation/TOPIC/BASE. Its version is the number of the
// topic's id, or noTopicID. This is the first version of the format; another one needs another prefix.
const generationPrefix = lakeformat.TxnGeneration

// noTopicID stands for the id of a topic whose broker has no ids.
const noTopicID = 0

const opBeginGeneration = "BEGIN GENERATION"

// Generation is the part of a bronze table that was read from one incarnation of a topic. Kafka's offsets start again when a topic is
// recreated, but those of a table never do: each generation adds its base to them. Rows, progress, gaps and dead letters all have the sum.
//
// The zero value is the first generation, which is not stored.
type Generation struct {
	Base  int64
	topic int64 // the number of the topic's id
}

// Generations returns the generations of a topic that follow the first, oldest first.
func Generations(s *delta.Snapshot, topic string) (all []Generation) {
	for x := range s.Txns() {
		if g, ok := parseGeneration(x.AppID, x.Version, topic); ok {
			all = append(all, g)
		}
	}
	slices.SortFunc(all, func(a, b Generation) int { return cmp.Compare(a.Base, b.Base) })
	return all
}

func parseGeneration(app string, version int64, topic string) (Generation, bool) {
	rest, ok := strings.CutPrefix(app, generationPrefix)
	if !ok {
		return Generation{}, false
	}
	name, number, _ := strings.Cut(rest, "/")
	base, err := strconv.ParseInt(number, 10, 64)
	return Generation{Base: base, topic: version}, err == nil && name == topic
}

// CurrentBase returns what a table adds to the offsets that Kafka has for a topic now.
func CurrentBase(s *delta.Snapshot, topic string) int64 {
	all := Generations(s, topic)
	if len(all) == 0 {
		return 0
	}
	return all[len(all)-1].Base
}

// BaseAt returns the base of the generation that contains an offset. all is the result of Generations.
func BaseAt(all []Generation, offset int64) (base int64) {
	for _, g := range all {
		if g.Base <= offset {
			base = g.Base
		}
	}
	return base
}

// KafkaOffsets is Offsets as Kafka counts them. It omits the partitions of which the current generation has read nothing, since the topic
// may no longer have them.
func KafkaOffsets(s *delta.Snapshot, connector, topic string) map[int32]int64 {
	offsets := Offsets(s, connector, topic)
	base := CurrentBase(s, topic)
	if base == 0 {
		return offsets
	}

	out := map[int32]int64{}
	for partition, next := range offsets {
		if next > base {
			out[partition] = next - base
		}
	}

	return out
}

// SameGenerations reports whether the generations that two tables both have were read from the same topics. If not, equal offsets stand
// for different records. TopicNumbers tells the same about the first generation.
func SameGenerations(a, b *delta.Snapshot) bool {
	for x := range a.Txns() {
		if !strings.HasPrefix(x.AppID, generationPrefix) {
			continue
		}
		if theirs, ok := b.Txn(x.AppID); ok && theirs != x.Version {
			return false
		}
	}
	return true
}

// reads reports whether a topic may be the one of the generation. Without ids that cannot be ruled out.
func (g Generation) reads(topicID string) bool {
	return topicID == "" || g.topic == noTopicID || g.topic == topicNumber(topicID)
}

// Continuation describes the topic on which a table continues.
type Continuation struct {
	Connector string
	Topic     kafka.Topic
	// Restarted means that the topic is known to be another one, although its id does not show that.
	Restarted bool
	// Lossless means that the table has every record of the former topic, and that the new one follows it directly. Otherwise the
	// generation begins with a gap in each partition.
	Lossless bool
}

// Needed reports whether a table must begin a generation before it can read the topic.
func (c Continuation) Needed(s *delta.Snapshot) bool {
	_, err := ProgressOf(s, c.Connector, c.Topic.Name, c.Topic.ID, 0)
	return c.Restarted || errors.Is(err, ErrTopicChanged)
}

// BeginGeneration makes a bronze table continue at the start of a topic that has replaced the one it was reading, and reports whether that
// was needed. The commit moves every partition under every connector's name, so former writers are refused (D2). A repeated call does
// nothing. Afterwards t.Cached has the generation.
//
// The topic of an event store cannot have generations, because its records contain
// their own offsets.
func BeginGeneration(ctx context.Context, t *delta.Table, c Continuation) (began bool, err error) {
	err = commitSteps(ctx, t, opBeginGeneration, "a new generation", func(s *delta.Snapshot) []tableio.Step {
		if !c.Needed(s) || (c.Restarted && c.unread(s)) {
			return nil
		}
		began = true
		return c.steps(s, time.Now())
	})
	return began && err == nil, err
}

// unread reports whether the table has a generation for the topic that has no records yet.
func (c Continuation) unread(s *delta.Snapshot) bool {
	p, err := ProgressOf(s, c.Connector, c.Topic.Name, c.Topic.ID, 0)
	return err == nil && p.Base > 0 && len(KafkaOffsets(s, c.Connector, c.Topic.Name)) == 0
}

func (c Continuation) steps(snapshot *delta.Snapshot, now time.Time) []tableio.Step {
	topic := c.Topic.Name
	from := map[string]int64{} // the progress, by the name of its txn
	for partition := range c.Topic.Partitions {
		from[AppID(c.Connector, topic, partition)] = -1
	}

	highest := CurrentBase(snapshot, topic)
	for x := range snapshot.Txns() {
		if _, what, ok := writerOf(x.AppID, topic); ok && what != "id" {
			from[x.AppID] = x.Version
			highest = max(highest, x.Version)
		}
	}

	base := lakeformat.NextGeneration(highest)
	number := int64(noTopicID)
	if c.Topic.ID != "" {
		number = topicNumber(c.Topic.ID)
	}

	steps := []tableio.Step{{App: generationPrefix + topic + "/" + strconv.FormatInt(base, 10), From: -1, To: number}}
	for _, app := range slices.Sorted(maps.Keys(from)) {
		steps = append(steps, tableio.Step{App: app, From: from[app], To: base})
	}
	resets := pendingResets(snapshot, topic)
	for _, partition := range slices.Sorted(maps.Keys(resets)) { // their records went with the former topic
		steps = append(steps, resets[partition].endSteps(snapshot)...)
	}

	if c.Lossless {
		return steps
	}
	for partition := range c.Topic.Partitions {
		steps = append(steps, Gap{Topic: topic, Partition: partition, End: base}.Steps(snapshot, now)...)
	}
	return steps
}

// PrecedesGeneration reports whether the gap only stands for the records that a former topic may have had beyond those that were read.
func (g Gap) PrecedesGeneration() bool { return g.Table == "" && lakeformat.IsGenerationBase(g.End) }

// Base returns what must be added to Kafka's offsets before they are passed to the Partition. Reseek may change it.
func (p *Partition) Base() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.progress.Base
}

func topicChanged(s *delta.Snapshot, topic, topicID string) error {
	return fmt.Errorf("%w: %s holds records of a topic %s whose id was not %s, as it is now. Point bronze.path at another table; "+
		"or start over: move this table away, and the silver tables made from it, then restart the tasks",
		ErrTopicChanged, s.Table().URL(), topic, topicID)
}
