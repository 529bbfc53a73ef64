package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// maxNotices limits the notices of a connector. Beyond it the one that matters least makes room.
const maxNotices = 2000

// Notice returns a notice of a connector.
func (s *State) Notice(connector string, k notice.Key) (notice.Notice, bool) {
	c, ok := s.connectors[connector]
	if !ok {
		return notice.Notice{}, false
	}
	n, ok := c.notices[k]
	return n, ok
}

// NoticeKeys returns the keys of a connector's notices of one kind.
func (s *State) NoticeKeys(connector, kind string) (keys []notice.Key) {
	if c, ok := s.connectors[connector]; ok {
		for k := range c.notices {
			if k.Kind == kind {
				keys = append(keys, k)
			}
		}
	}
	return keys
}

// ConfiguredAfter reports whether a connector's configuration is newer than a version.
func (s *State) ConfiguredAfter(connector string, version uint64) bool {
	c, ok := s.connectors[connector]
	return ok && c.Version > version
}

func (c *connector) sortedNotices() []notice.Notice {
	return slices.SortedFunc(maps.Values(c.notices), func(a, b notice.Notice) int { return a.Compare(b.Key) })
}

func (c *connector) setNotice(n notice.Notice) {
	if c.notices == nil {
		c.notices = map[notice.Key]notice.Notice{}
	}
	if _, there := c.notices[n.Key]; !there && len(c.notices) >= maxNotices {
		delete(c.notices, slices.MinFunc(slices.Collect(maps.Values(c.notices)), mattersLess).Key)
	}
	c.notices[n.Key] = n
}

// mattersLess orders dismissed notices before open ones, and old ones before new ones.
func mattersLess(a, b notice.Notice) int {
	switch {
	case a.Dismissed && !b.Dismissed:
		return -1
	case b.Dismissed && !a.Dismissed:
		return 1
	}
	return cmp.Or(cmp.Compare(a.LastMs, b.LastMs), a.Compare(b.Key))
}

func (c *connector) endNoticesOfConfig() {
	maps.DeleteFunc(c.notices, func(_ notice.Key, n notice.Notice) bool { return n.EndsWithConfig })
}

// endNoticesOfFormerTables ends the notices of the tables that the connector does not have once its tasks are want. Notices about
// single records stay: nothing would raise them again if the table came back.
func (c *connector) endNoticesOfFormerTables(want map[cluster.TaskID]cluster.Task) {
	maps.DeleteFunc(c.notices, func(k notice.Key, n notice.Notice) bool {
		if n.Reopens || n.EndsWithConfig || k.Table == "" || hasTable(want, k.Table) {
			return false
		}
		return strings.Contains(k.Table, "/") || hasTable(c.tasks, k.Table) // otherwise it may be a topic
	})
}

// hasTable reports whether one of the tasks may write the table at a path.
func hasTable[T any](tasks map[cluster.TaskID]T, path string) bool {
	for id := range tasks {
		fixed, _, varies := strings.Cut(strings.Trim(id.Table, "/"), "${")
		if id.Kind == cluster.TableTask && (path == fixed || (varies && strings.HasPrefix(path, fixed))) {
			return true
		}
	}
	return false
}

// changeNotice raises, clears or dismisses a notice.
func (a *applier) changeNotice(change *raftv1.NoticeChange) {
	c, ok := a.connectors[change.GetConnector()]
	if !ok || a.isOvertaken(change) {
		return
	}

	n := noticeFromProto(change.GetNotice())
	old, there := c.notices[n.Key]
	switch change.GetOp() {
	case raftv1.NoticeChange_OP_RAISE:
		if !n.EndsWithConfig || change.GetVersion() == c.Version { // otherwise it is from the last batch of a former configuration
			c.setNotice(old.Add(n))
		}
	case raftv1.NoticeChange_OP_CLEAR:
		if !old.EndsWithConfig || change.GetVersion() == c.Version {
			delete(c.notices, n.Key)
		}
	case raftv1.NoticeChange_OP_DISMISS:
		if there {
			old.Dismissed = true
			c.notices[n.Key] = old
		}
	}
}

// isOvertaken reports whether a change comes from a task that has been assigned again since. Its new run finds the states that still hold.
func (a *applier) isOvertaken(change *raftv1.NoticeChange) bool {
	if change.GetTask() == nil {
		return false
	}
	current, ok := a.assigned[TaskIDFromProto(change.GetTask())]
	return ok && current.Epoch > change.GetEpoch()
}

// NoticeToProto converts a notice for commands and snapshots.
func NoticeToProto(n notice.Notice) *raftv1.Notice {
	return &raftv1.Notice{
		Kind:           n.Kind,
		Table:          n.Table,
		Subject:        n.Subject,
		Text:           n.Text,
		Repair:         n.Repair,
		Count:          n.Count,
		FirstUnixMs:    n.FirstMs,
		LastUnixMs:     n.LastMs,
		EndsWithConfig: n.EndsWithConfig,
		Reopens:        n.Reopens,
		Dismissed:      n.Dismissed,
		Information:    n.Information,
	}
}

func noticeFromProto(p *raftv1.Notice) notice.Notice {
	return notice.Notice{
		Kind:           p.GetKind(),
		Table:          p.GetTable(),
		Subject:        p.GetSubject(),
		Text:           p.GetText(),
		Repair:         p.GetRepair(),
		Count:          p.GetCount(),
		FirstMs:        p.GetFirstUnixMs(),
		LastMs:         p.GetLastUnixMs(),
		EndsWithConfig: p.GetEndsWithConfig(),
		Reopens:        p.GetReopens(),
		Dismissed:      p.GetDismissed(),
		Information:    p.GetInformation(),
	}
}
