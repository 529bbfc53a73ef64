package tabletask

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/erase"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/progress"
)

// joinedTopicsRetry is the pause after a search has failed.
const joinedTopicsRetry = time.Minute

// joinedTopics is the hook that reports the topics which have begun to feed a table after an erasure. It sends requests only for a table
// that has had both an erasure and several topics, once in each run and whenever another topic joins.
type joinedTopics struct {
	run     *tableRun
	checks  map[string]*topicsCheck // by the table's path
	retryAt time.Time
}

var _ stepHook = (*joinedTopics)(nil)

// topicsCheck is the state of one table.
type topicsCheck struct {
	version int64 // the one that topics is from
	topics  []string
	search  *erase.NewTopicSearch // nil if none is under way
}

func newJoinedTopics(run *tableRun) *joinedTopics {
	return &joinedTopics{run: run, checks: map[string]*topicsCheck{}}
}

// afterStep advances the search of one table, if any has one.
func (h *joinedTopics) afterStep(ctx context.Context, _ []*silverTable) error {
	if time.Now().Before(h.retryAt) {
		return nil
	}

	for table := range h.run.tables.opened() {
		s, _ := table.merger.Final()
		if s == nil || s.Metadata.Configuration[delta.PropHistoryDropped] == "" {
			continue
		}
		c := h.checkOf(table, s)
		if c.search == nil {
			continue
		}

		done, err := c.search.Step(ctx)
		if err != nil && ctx.Err() == nil {
			h.run.env.Log.Warn("cannot compare the topics of a table with its erasures; trying again later", "table", table.path, "error", err)
			h.retryAt = time.Now().Add(joinedTopicsRetry)
		}
		if done {
			c.search = nil
		}
		break
	}

	return nil
}

// checkOf returns the state of a table, in which it starts a search if a version has other topics.
func (h *joinedTopics) checkOf(table *silverTable, s *delta.Snapshot) *topicsCheck {
	path := table.path
	if h.checks[path] == nil {
		h.checks[path] = &topicsCheck{}
	}
	c, run := h.checks[path], h.run
	if c.version == s.Version {
		return c
	}

	c.version = s.Version
	if topics := h.topicsToCheck(s, table.merger); !slices.Equal(topics, c.topics) {
		c.topics = topics
		c.search = &erase.NewTopicSearch{Lake: run.lake, Config: run.cfg, Notices: run.env.Notices, Table: path, Topics: topics}
	}
	return c
}

// topicsToCheck returns those topics of the run that have fed a table, unless the table has only ever had one.
func (h *joinedTopics) topicsToCheck(s *delta.Snapshot, m *merger) (topics []string) {
	inputs, offsets := progress.Of(s, "").Bronze(), silver.AppendedOffsets(s)
	if len(inputs)+len(offsets) <= 1 {
		return nil
	}

	for _, topic := range h.run.env.Task.Topics {
		// Progress alone proves nothing, since a rebuild by an earlier release gave one of many tables that of all topics of its task.
		_, isInput := inputs[h.run.cfg.BronzeTable(topic)]
		if (isInput || len(offsets[topic]) > 0) && m.hasRecordsOf(topic) {
			topics = append(topics, topic)
		}
	}
	return topics
}
