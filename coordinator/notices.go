package coordinator

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

const (
	// countInterval is how long a notice may wait that the cluster has already, apart from its count and text.
	countInterval = 5 * time.Second
	// expiryInterval is how often the leader looks for information that has expired.
	expiryInterval = 10 * time.Minute
	// maxOutgoing limits the notices that wait for a leader (D9). Further ones are dropped.
	maxOutgoing = 10_000
	// Limits of a notice, in bytes.
	maxNoticeName, maxNoticeText = 512, 4096
)

// outgoingNotices are the changes of notices that the cluster does not have yet.
type outgoingNotices struct {
	mu      sync.Mutex
	changes map[noticeID]noticeChange
	sending map[noticeID]noticeChange // changes that are on their way, which the state may not show yet
	urgent  signal                    // there is a change of more than a count
}

// noticeID identifies a notice from the tasks of one configuration.
type noticeID struct {
	connector string
	version   uint64
	key       notice.Key
}

// noticeChange is what has happened to a notice: it was cleared, and after that raised if raised.Count is not 0.
type noticeChange struct {
	cleared   bool
	clearedBy taskRun // zero unless a task has cleared it
	raised    notice.Notice
	by        taskRun // zero unless a task has raised a standing notice
}

// taskRun is a task under one assignment.
type taskRun struct {
	task  cluster.TaskID
	epoch uint64
}

func (r taskRun) precedes(other taskRun) bool { return r.task == other.task && r.epoch < other.epoch }

// Reporter returns the notice.Reporter for tasks that run a version of a connector's configuration.
func (c *Coordinator) Reporter(connector string, version uint64) notice.Reporter {
	return reporter{c: c, connector: connector, version: version}
}

type reporter struct {
	c         *Coordinator
	connector string
	version   uint64
	run       taskRun
}

// OfTask returns the reporter for a task under one assignment. A node that was cut off delivers its notices late, when the task's next
// owner may have ended their cause already, and nothing would clear them. So the cluster ignores standing notices of earlier assignments.
// It also ignores their clears, which would end a notice that the next owner has found to be true.
func (b reporter) OfTask(id cluster.TaskID, epoch uint64) notice.Reporter {
	b.run = taskRun{id, epoch}
	return b
}

// heir returns the assignment under which this node continues the work of the reporter's run, or that run if there is none. A restart on
// the same node keeps the order of changes. The partition tasks of a topic share an Appender, which outlasts the one that has started it.
func (b reporter) heir() taskRun {
	id, self := b.run.task, b.c.opts.NodeID
	return view(b.c.m, func(s *state.State) taskRun {
		if a, ok := s.Assignment(id); ok && a.Node == self {
			return taskRun{id, a.Epoch}
		}
		if id.Kind != cluster.PartitionTask {
			return b.run
		}

		for _, a := range s.Owned(self) {
			if sibling := a.Task.ID; sibling.Kind == id.Kind && sibling.Connector == id.Connector && sibling.Topic == id.Topic {
				return taskRun{sibling, a.Epoch}
			}
		}
		return b.run
	})
}

// Raise implements notice.Reporter.
func (b reporter) Raise(n notice.Notice) {
	n.Key = storable(n.Key)
	n.Text = clip(n.Text, maxNoticeText)
	n.Repair = clip(n.Repair, maxNoticeText)
	n.FirstMs = time.Now().UnixMilli()
	n.LastMs = n.FirstMs
	o, id := &b.c.outgoing, noticeID{b.connector, b.version, n.Key}
	o.mu.Lock()
	defer o.mu.Unlock()

	change, waits := o.changes[id]
	sent, onItsWay := o.sending[id]
	have, there := b.agreed(n.Key)
	newest := noticeChange{raised: have}
	if waits {
		newest = change
	} else if onItsWay {
		newest = sent
	}

	known := newest.raised.Count > 0 && n.Repeats(newest.raised) && !newest.by.precedes(b.run)
	if known || (n.Standing && b.Outdated()) {
		return
	}

	worsens := newest.raised.Information && !n.Information
	if worsens { // it starts as a new notice, since the information may have been dismissed
		change = noticeChange{cleared: true}
	}

	change.raised = change.raised.Add(n)
	if n.Standing { // its text has changed, which is rare
		change.by = b.run
		if b.run.task.Kind == cluster.PartitionTask {
			change.by = b.heir()
		}
		if worsens { // If the cluster ignores the new notice, it must keep the old one.
			change.clearedBy = change.by
		}
		o.urgent.broadcast()
	}

	o.set(id, change)

	if !there || worsens || (have.Dismissed && n.Reopens) {
		if !waits && !onItsWay {
			b.log(n)
		}
		o.urgent.broadcast()
	}
}

func (b reporter) log(n notice.Notice) {
	level := slog.LevelInfo
	if n.NeedsAttention() {
		level = slog.LevelWarn
	}
	b.c.log.Log(context.Background(), level, n.Text, "connector", b.connector, "notice", n.Kind, "table", n.Table, "repair", n.Repair)
}

// Clear implements notice.Reporter.
func (b reporter) Clear(k notice.Key) {
	k = storable(k)
	o, id := &b.c.outgoing, noticeID{b.connector, b.version, k}
	o.mu.Lock()
	defer o.mu.Unlock()

	// A task of an earlier configuration may have raised it just before it ended, and nothing would clear that later.
	maps.DeleteFunc(o.changes, func(other noticeID, _ noticeChange) bool {
		return other.connector == id.connector && other.key == k && other.version < id.version
	})
	if _, ok := b.agreed(k); !ok && !o.isSending(b.connector, k) {
		delete(o.changes, id)
		return
	}
	o.set(id, noticeChange{cleared: true, clearedBy: b.heir()})
	o.urgent.broadcast()
}

// Keys implements notice.Reporter.
func (b reporter) Keys(kind string) []notice.Key {
	o := &b.c.outgoing
	o.mu.Lock()
	defer o.mu.Unlock()

	agreed := func(s *state.State) []notice.Key { return s.NoticeKeys(b.connector, kind) }
	keys := slices.Clone(cachedView(b.c.m, viewKey{"notices " + kind, b.connector}, agreed))
	for _, changes := range []map[noticeID]noticeChange{o.sending, o.changes} {
		for id, change := range changes {
			if id.connector == b.connector && id.key.Kind == kind && change.raised.Count > 0 && !slices.Contains(keys, id.key) {
				keys = append(keys, id.key)
			}
		}
	}

	return keys
}

// Outdated reports whether the connector has a newer configuration, whose tasks decide which states stand. The worker asks that too.
func (b reporter) Outdated() bool {
	_, newer := view2(b.c.m, func(s *state.State) (struct{}, bool) { return struct{}{}, s.ConfiguredAfter(b.connector, b.version) })
	return newer
}

func (b reporter) agreed(k notice.Key) (notice.Notice, bool) {
	return view2(b.c.m, func(s *state.State) (notice.Notice, bool) { return s.Notice(b.connector, k) })
}

// isSending reports whether a change of a notice is on its way, from any version of its connector. The caller holds o.mu.
func (o *outgoingNotices) isSending(connector string, k notice.Key) bool {
	for id := range o.sending {
		if id.connector == connector && id.key == k {
			return true
		}
	}
	return false
}

// set stores a change. The caller holds o.mu.
func (o *outgoingNotices) set(id noticeID, change noticeChange) {
	if o.changes == nil {
		o.changes = map[noticeID]noticeChange{}
	}
	if _, there := o.changes[id]; there || len(o.changes) < maxOutgoing {
		o.changes[id] = change
	}
}

func storable(k notice.Key) notice.Key {
	return notice.Key{Kind: clip(k.Kind, maxNoticeName), Table: clip(k.Table, maxNoticeName), Subject: clip(k.Subject, maxNoticeName)}
}

// clip shortens a text, and makes it the valid UTF-8 that a command needs.
func clip(text string, limit int) string {
	if len(text) > limit {
		text = text[:limit] + "…"
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}

// takeNotices returns the changes that are to be sent, without those that would clear nothing.
func (c *Coordinator) takeNotices() (out []*raftv1.NoticeChange) {
	o := &c.outgoing
	o.mu.Lock()
	defer o.mu.Unlock()

	for _, id := range slices.SortedFunc(maps.Keys(o.changes), func(a, b noticeID) int { return cmp.Compare(a.version, b.version) }) {
		change := o.changes[id]
		add := func(op raftv1.NoticeChange_Op, n notice.Notice, by taskRun) {
			p := &raftv1.NoticeChange{Op: op, Connector: id.connector, Version: id.version, Notice: state.NoticeToProto(n)}
			if by.epoch > 0 {
				p.Task = state.TaskIDToProto(by.task)
				p.Epoch = by.epoch
			}
			out = append(out, p)
		}
		if _, there := (reporter{c: c, connector: id.connector}).agreed(id.key); there && change.cleared {
			add(raftv1.NoticeChange_OP_CLEAR, notice.Notice{Key: id.key}, change.clearedBy)
		}

		if change.raised.Count > 0 {
			add(raftv1.NoticeChange_OP_RAISE, change.raised, change.by)
		}
	}

	if len(out) > 0 {
		o.sending = o.changes
	}
	o.changes = nil
	return out
}

// awaitNoticesOf waits briefly until the cluster has the changes that some tasks have made, since it ignores them after a move.
func (c *Coordinator) awaitNoticesOf(ctx context.Context, epochs map[cluster.TaskID]uint64) {
	ctx, cancel := context.WithTimeout(ctx, c.timing.Lease)
	defer cancel()

	for c.outgoing.hasChangesOf(epochs) {
		if !delay.Sleep(ctx, c.timing.Heartbeat/10) {
			return
		}
	}
}

func (o *outgoingNotices) hasChangesOf(epochs map[cluster.TaskID]uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()

	for _, changes := range []map[noticeID]noticeChange{o.sending, o.changes} {
		for _, change := range changes {
			_, raised := epochs[change.by.task]
			_, cleared := epochs[change.clearedBy.task]
			if raised || cleared {
				return true
			}
		}
	}

	return false
}

// deliverNotices writes the changes of notices to the replicated state, until ctx ends.
func (c *Coordinator) deliverNotices(ctx context.Context) {
	tick := time.NewTicker(countInterval)
	defer tick.Stop()
	expiry := time.NewTicker(expiryInterval)
	defer expiry.Stop()

	for {
		urgent := c.outgoing.urgent.wait()
		if changes := c.takeNotices(); len(changes) > 0 {
			for cmd := noticeCommand(changes); ; {
				_, err := c.command(ctx, cmd)
				if err == nil {
					break
				}
				c.log.Debug("cannot report notices; trying again", "error", err)
				if !delay.Sleep(ctx, time.Second) {
					return
				}
			}

			c.outgoing.mu.Lock()
			c.outgoing.sending = nil
			c.outgoing.mu.Unlock()
			delay.Sleep(ctx, c.timing.Heartbeat) // a notice that comes and goes with each batch must not flood the log
		}

		select {
		case <-urgent:
		case <-tick.C:
		case now := <-expiry.C:
			c.expireNotices(ctx, now)
		case <-ctx.Done():
			return
		}
	}
}

// expireNotices dismisses old information if this node is the leader. Clearing it would only make its task raise it again.
func (c *Coordinator) expireNotices(ctx context.Context, now time.Time) {
	if !c.LeaderInfo().Self {
		return
	}

	for _, connector := range c.Connectors() {
		st, _ := c.Status(connector.Name) // it is empty if the connector was deleted meanwhile
		var expired []notice.Key
		for _, n := range st.Notices {
			if n.Expired(now) {
				expired = append(expired, n.Key)
			}
		}

		if len(expired) == 0 {
			continue
		}
		if err := c.Dismiss(ctx, connector.Name, expired); err != nil {
			c.log.Debug("cannot expire notices; trying again later", "error", err)
			return
		}
	}
}

// noticeCommand returns a command that counts once, however often it is sent.
func noticeCommand(changes []*raftv1.NoticeChange) *raftv1.Command {
	return &raftv1.Command{RequestId: randomID(), Body: &raftv1.Command_ReportTasks{ReportTasks: &raftv1.ReportTasks{Notices: changes}}}
}

// Dismiss dismisses notices of a connector. Those that it does not have are ignored.
func (c *Coordinator) Dismiss(ctx context.Context, connector string, keys []notice.Key) error {
	var changes []*raftv1.NoticeChange
	for _, k := range keys {
		changes = append(changes, &raftv1.NoticeChange{
			Op:        raftv1.NoticeChange_OP_DISMISS,
			Connector: connector,
			Notice:    state.NoticeToProto(notice.Notice{Key: k}),
		})
	}

	_, err := c.command(ctx, noticeCommand(changes))
	return err
}
