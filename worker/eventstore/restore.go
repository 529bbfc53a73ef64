package eventstore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/eventstore/eventtable"
)

// A restore gives each event the offset that it had, in a new topic of the same name. So the progress of all tables and the positions of
// these events stay valid, and the keys of personal data stay where they are. The tables accept the id of the new topic only when it is
// complete, and until then the store refuses commands. The ends of the topic are the progress, so a restore continues after any failure.

var _ class.Restorer = (*connector)(nil)

// Objects in the folder of the event table.
const (
	restoreObject = lakeformat.Restore
	leftOutPrefix = lakeformat.LeftOut
)

const restoreVersion = 1

// restoreNote is the object that exists during a restore.
type restoreNote struct {
	Version int `json:"version"`
	// Filling reports that the topic with TopicID is the new one.
	Filling bool   `json:"filling"`
	TopicID string `json:"topic_id"`
	// Tail has the events that follow those of the lake, which only the old topic had.
	Tail []tailRecord `json:"tail"`
}

type tailRecord struct {
	Partition   int32        `json:"partition"`
	Offset      int64        `json:"offset"`
	TimestampMs int64        `json:"timestamp_ms"`
	Key         []byte       `json:"key"`
	Value       []byte       `json:"value"`
	Headers     []tailHeader `json:"headers"`
}

type tailHeader struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

// maxTailBytes limits the events of the old topic that the lake lacks.
const maxTailBytes = 128 << 20

// restore is one call for the restore of a store.
type restore struct {
	*lakeCopy
	class.Restore
	lake    objstore.Bucket
	client  *kafka.Client
	topic   *kafka.Topic // nil: there is none
	ends    map[int32]kafka.Offsets
	note    restoreNote
	filling bool         // the topic is the new one
	leftOut bytes.Buffer // events of the old topic that do not follow those of the lake, one on each line
}

// PlanRestore implements class.Restorer.
func (c *connector) PlanRestore(ctx context.Context, n class.Node) (class.Restore, error) {
	r, err := c.planRestore(ctx, n)
	if err != nil {
		return class.Restore{}, err
	}
	return r.Restore, nil
}

func (c *connector) planRestore(ctx context.Context, n class.Node) (_ *restore, err error) {
	r := &restore{Topic: c.Topic, note: restoreNote{Version: restoreVersion}}
	r.lake, err = n.Lake(ctx, c.LakeURL)
	if err != nil {
		return nil, err
	}
	r.client, err = n.Kafka(ctx, c.Kafka)
	if err != nil {
		return nil, err
	}

	open := func(ctx context.Context, path string) (*delta.Table, error) { return delta.Open(ctx, r.lake, path) }
	r.lakeCopy, err = c.readLake(ctx, open)
	if err != nil {
		return nil, err
	}
	if err := r.fits(); err != nil {
		return nil, class.Invalidf("%w", err)
	}

	if err := r.readNote(ctx); err != nil {
		return nil, err
	}
	if err := r.readTopic(ctx); err != nil {
		return nil, err
	}
	if err := r.findLack(ctx); err != nil || !r.Needed {
		return r, err
	}

	if !r.filling {
		if err := r.checkLake(ctx); err != nil {
			return nil, err
		}
		if err := r.readTail(ctx); err != nil {
			return nil, err
		}
	}

	for _, end := range r.targets() {
		r.Total += end
	}
	if len(r.c.Model.Personal()) > 0 {
		r.Notes = append(r.Notes, r.adviceForKeys())
	}

	return r, nil
}

// fits returns an error unless the configuration is the one that the tables were written with.
func (r *restore) fits() error {
	last := int32(-1)
	for _, s := range r.tables() {
		for p := range bronze.Offsets(s, r.c.Name, r.c.Topic) {
			last = max(last, p)
		}
	}

	if last >= r.c.Partitions {
		return fmt.Errorf("the lake contains events of %d partitions, but the event store has %d: delete the event store and topic %s, then "+
			"recreate the event store with events.partitions=%[1]d", last+1, r.c.Partitions, r.c.Topic)
	}
	return r.otherTopic()
}

func (r *restore) readNote(ctx context.Context) error {
	key := r.c.Path + "/" + restoreObject
	text, err := r.lake.Get(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	if err == nil && (json.Unmarshal(text, &r.note) != nil || r.note.Version != restoreVersion) {
		return class.Invalidf("%s belongs to a restore that this release does not understand: finish it with the release that started it", key)
	}
	return err
}

func (r *restore) writeNote(ctx context.Context) error {
	text, err := json.Marshal(r.note)
	if err != nil {
		return err
	}
	return r.lake.Put(ctx, r.c.Path+"/"+restoreObject, text)
}

func (r *restore) readTopic(ctx context.Context) error {
	found, err := r.client.Topics(ctx, r.c.Topic)
	r.topic = nil
	r.ends = nil
	if err != nil || len(found) == 0 {
		return err
	}
	r.topic = &found[0]
	r.ends, err = r.client.AllOffsets(ctx, r.c.Topic)
	return err
}

// beganFilling reports whether an earlier restore has begun to fill the existing topic.
func (r *restore) beganFilling() bool { return r.note.Filling && r.note.TopicID == r.topic.ID }

// findLack finds out whether a restore is needed, and whether one can be continued.
func (r *restore) findLack(ctx context.Context) (err error) {
	switch {
	case r.topic == nil:
		r.Why = "does not exist"
	case r.beganFilling() && (r.topic.ID == "" || !r.isOf(r.topic.ID)):
		r.Why = "was only partly restored"
		r.filling, err = r.undisturbed(ctx)
	case !r.isOf(r.topic.ID):
		r.Why = "was deleted and created again"
	}

	for p := int32(0); p < r.c.Partitions && r.Why == "" && err == nil; p++ {
		set, err := r.c.snapshots(r.lake, r.topic.ID, p, slog.New(slog.DiscardHandler)).Load(ctx)
		if err == nil && set.Upto > r.ends[p].End { // the owner may have written since the ends were read
			r.ends, err = r.client.AllOffsets(ctx, r.c.Topic)
		}
		if err != nil {
			return err
		}

		if log, reached := r.ends[p], max(r.next(p), set.Upto); log.Start > 0 {
			r.Why = fmt.Sprintf("has lost the records of partition %d before offset %d", p, log.Start)
		} else if log.End < reached {
			r.Why = fmt.Sprintf("ends at offset %d of partition %d, which had reached %d", log.End, p, reached)
		}
	}

	r.Needed = r.Why != ""
	if r.Needed {
		r.Why = "topic " + r.c.Topic + " " + r.Why
	}
	return err
}

// undisturbed reports whether only restores have written to the topic. Whatever else is written makes the next batch void, which ends the
// restore, so it is enough to look at the last records.
func (r *restore) undisturbed(ctx context.Context) (yes bool, err error) {
	yes = true
	for p, log := range r.ends {
		if log.Start > 0 {
			return false, nil
		}
		if err := r.read(ctx, p, max(log.End-1, 0), log.End, func(rec *connectors.Record) error {
			yes = yes && kafka.Valid(rec)
			return nil
		}); err != nil {
			return false, err
		}
	}

	return yes, nil
}

func (r *restore) read(ctx context.Context, partition int32, from, to int64, each func(*connectors.Record) error) error {
	if from >= to {
		return nil
	}
	past := r.client.Past(r.c.Topic, partition)
	defer past.Close()

	return past.Read(ctx, from, to, func(records []connectors.Record) error {
		for i := range records {
			if err := each(&records[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

// checkLake returns an error if the lake lacks the first events of aggregates, since no owner could read such a topic.
func (r *restore) checkLake(ctx context.Context) error {
	if r.whole() {
		return nil
	}
	if r.events == nil {
		return class.Invalidf("%s, and the lake has no table %s to restore it from: check lake.url and events.path", r.Why, r.c.Path)
	}

	report, err := eventtable.Verify(ctx, r.events)
	if err == nil && report.Incomplete+report.Doubled > 0 {
		return class.Invalidf("%s, and table %s has missing or duplicate events too (%s): create an event store with a different name, and "+
			"import the events of the complete aggregates with sluice events import", r.Why, r.c.Path, strings.Join(report.Examples, ", "))
	}
	return err
}

// readTail reads the events that the old topic has and the lake lacks.
func (r *restore) readTail(ctx context.Context) error {
	if r.topic == nil {
		return nil
	}
	if r.beganFilling() && !r.isOf(r.topic.ID) { // the topic only has copies
		return nil
	}

	var tail []tailRecord
	same, size, leftOut := r.isOf(r.topic.ID), 0, 0
	for p, log := range r.ends {
		from, follows := log.Start, same && log.Start <= r.next(p)
		if follows {
			from = r.next(p)
		} else if same {
			r.Notes = append(r.Notes, fmt.Sprintf("Neither the topic nor the lake contains the offsets %d to %d of partition %d. Their events are "+
				"lost.", r.next(p), log.Start-1, p))
		}

		r.Replaces = r.Replaces || (same && log.End > log.Start)
		if err := r.read(ctx, p, from, log.End, func(rec *connectors.Record) error {
			if _, standing, err := events.Read(rec); err != nil || standing != events.Valid {
				return nil //nolint:nilerr // it is no event
			}
			size += len(rec.Value)
			if size > maxTailBytes {
				return class.Invalidf("%s, but contains more than %d MiB of events that are not in the lake: copy the events that you need, delete "+
					"the topic, and then restore it", r.Why, maxTailBytes>>20)
			}

			r.Replaces = true
			if follows {
				tail = append(tail, tailOf(rec))
			} else {
				leftOut++
				r.leftOut.Write(append(slices.Clip(rec.Value), '\n'))
			}

			return nil
		}); err != nil {
			return err
		}
	}

	if leftOut > 0 {
		r.Notes = append(r.Notes, fmt.Sprintf("%d events of the old topic do not follow on from those in the lake, so they are not restored. "+
			"They are kept in %s.", leftOut, r.leftOutKey()))
	}
	if len(tail) > 0 { // otherwise an earlier attempt may have saved one before it deleted the topic
		r.note.Tail = tail
	}
	return nil
}

// leftOutKey names the object for the events that are left out. It is the same for each attempt with one topic.
func (r *restore) leftOutKey() string {
	return fmt.Sprintf("%s/%s%s-%d.jsonl", r.c.Path, leftOutPrefix, r.topic.ID, r.leftOut.Len())
}

func tailOf(rec *connectors.Record) tailRecord {
	t := tailRecord{
		Partition:   rec.Partition,
		Offset:      rec.Offset,
		TimestampMs: rec.TimestampMs,
		Key:         bytes.Clone(rec.Key),
		Value:       bytes.Clone(rec.Value),
	}

	for _, h := range rec.Headers {
		t.Headers = append(t.Headers, tailHeader{strings.Clone(h.Key), bytes.Clone(h.Value)})
	}
	return t
}

// adviceForKeys says what a restore cannot bring back. The topic of the keys does not show whether it has lost any, since a running store
// recreates it and writes to it.
func (r *restore) adviceForKeys() string {
	return fmt.Sprintf("The lake has no copy of the keys of personal data. If topic %s has lost records too, restore them from a Kafka "+
		"backup: their aggregates are unavailable until then. If no backup has an aggregate's key, give it up with `%s`.",
		r.c.Keys.Topic, notice.Command("sluice", "events", "erase", r.c.Name, "TYPE", "ID"))
}

// targets returns the end that each partition of the new topic must have.
func (r *restore) targets() []int64 {
	out := make([]int64, r.c.Partitions)
	for p := range out {
		out[p] = r.next(int32(p))
	}
	for _, t := range r.note.Tail {
		if int(t.Partition) < len(out) {
			out[t.Partition] = max(out[t.Partition], t.Offset+1)
		}
	}

	return out
}

// adviceForSubscribers names the last restored position of each partition. Nothing records how far a lost topic had got, so the offsets
// of events that never reached the lake are used again.
func (r *restore) adviceForSubscribers() string {
	var last []string
	for p, end := range r.targets() {
		last = append(last, fmt.Sprintf("%s-%d@%d", url.PathEscape(r.c.Name), p, end-1))
	}

	return "If the old topic had newer events than those restored, new events reuse their positions. A subscriber that has saved a later " +
		"position than one of these must go back to it, or it will skip new events: " + strings.Join(last, ", ")
}

// RestoreSpan is the time after which a call of Restore begins no more work. Tests shorten it.
var RestoreSpan = 10 * time.Second

// Restore implements class.Restorer.
func (c *connector) Restore(ctx context.Context, n class.Node, replace bool) (class.Restore, error) {
	if st, err := n.Cluster.Status(c.Name); err != nil || c.agreed.Target != cluster.TargetStopped || len(st.Tasks) > 0 {
		return class.Restore{}, errors.Join(err, class.Invalidf("event store %s must be stopped and have no running tasks: %s", c.Name,
			notice.Command("sluice", "connector", "stop", c.Name)))
	}

	r, err := c.planRestore(ctx, n)
	switch {
	case err != nil:
		return class.Restore{}, err
	case !r.Needed:
		return r.Restore, nil
	case r.Replaces && !replace:
		return class.Restore{}, class.Invalidf("%s, and must be deleted before it can be restored: %s", r.Why,
			notice.Command("sluice", "events", "restore", c.Name, "--yes"))
	}

	if !r.filling {
		if err := r.newTopic(ctx); err != nil {
			return class.Restore{}, err
		}
	}

	err = r.fill(ctx, time.Now().Add(RestoreSpan))
	if err == nil && r.Written == r.Total {
		r.Needed = false
		r.Notes = append(r.Notes, r.adviceForSubscribers())
		err = r.finish(ctx)
	}
	return r.Restore, err
}

// newTopic saves what only the old topic has, and replaces it by an empty one.
func (r *restore) newTopic(ctx context.Context) error {
	if r.leftOut.Len() > 0 {
		if err := r.lake.Put(ctx, r.leftOutKey(), r.leftOut.Bytes()); err != nil {
			return err
		}
	}
	if err := r.writeNote(ctx); err != nil {
		return err
	}

	usable := func() bool {
		for _, log := range r.ends {
			if log.End > 0 {
				return false
			}
		}
		return r.topic != nil && r.topic.Partitions >= r.c.Partitions
	}
	if r.topic != nil && !usable() {
		if err := r.client.DeleteTopic(ctx, r.c.Topic); err != nil {
			return err
		}
	}

	for !usable() { // brokers may still show the old one, and the leader of the cluster may create the new one, too
		if err := r.client.CreateLog(ctx, r.c.Topic, r.c.Partitions); err != nil && !errors.Is(err, kafka.ErrTopicExists) {
			return err
		}
		if err := r.readTopic(ctx); err != nil {
			r.topic = nil
		}
		if !usable() && !delay.Sleep(ctx, 200*time.Millisecond) {
			return fmt.Errorf("wait for the new topic %s: %w", r.c.Topic, ctx.Err())
		}
	}

	r.note.Filling, r.note.TopicID = true, r.topic.ID
	return r.writeNote(ctx)
}

// finish makes the store use the new topic.
func (r *restore) finish(ctx context.Context) error {
	// The saved aggregates may have events that the new topic lacks. Owners compute them again.
	for o, err := range r.lake.List(ctx, r.c.Path+"/"+aggregatesFolder+"/", "") {
		if err == nil {
			err = r.lake.Delete(ctx, o.Key)
		}
		if err != nil {
			return fmt.Errorf("delete the saved aggregate state: %w", err)
		}
	}

	for _, s := range r.tables() {
		for _, step := range bronze.RestoredSteps(s, r.c.Name, r.c.Topic, r.topic.ID) {
			c := s.Table().NewCommit(s)
			c.Progress(step.App, step.From, step.To)
			c.Info(delta.CommitInfo{Operation: "RESTORE TOPIC", OperationParameters: map[string]string{"topic": r.c.Topic, "id": r.topic.ID}})
			if out := c.Do(ctx); out.Kind != delta.Committed {
				return fmt.Errorf("record the new topic in %s: %w", s.Table().URL(), out.Err)
			}
		}
	}

	return r.lake.Delete(ctx, r.c.Path+"/"+restoreObject)
}
