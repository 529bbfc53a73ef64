package api

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/cluster"
)

// For each point of the history, the sources are asked sourcesAtOnce at a time, for up to sourcesTimeout in all.
const sourcesAtOnce, sourcesTimeout = 8, historyStep / 2

// retainedLog is the part of a database's log that it keeps for a source. The fields are those of capture.Status.
type retainedLog struct {
	Bytes  int64           `json:"retained_bytes"`
	HeldBy *capture.Holdup `json:"held_by,omitempty"`
}

// retainedLogs asks the running sources how much log their databases keep. Those that do not answer are left out.
func (s *Server) retainedLogs(ctx context.Context, connectors []cluster.Connector) map[string]*retainedLog {
	ctx, cancel := context.WithTimeout(ctx, sourcesTimeout)
	defer cancel()

	logs := map[string]*retainedLog{}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(sourcesAtOnce)

	for _, c := range connectors {
		if !s.isSource(c) || c.Target != cluster.TargetRunning {
			continue
		}

		g.Go(func() error {
			text, err := s.sources.AskSource(ctx, c, "status", nil, "")
			if err != nil {
				return err
			}

			log := new(retainedLog)
			if err := json.Unmarshal(text, log); err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()

			logs[c.Name] = log
			return nil
		})
	}

	_ = g.Wait() // The connector's status reports why a source does not answer, and its graph has a gap.
	return logs
}

// retainedLog returns what a source reported for the newest point of the history, or nil.
func (f *flow) retainedLog(source string) *retainedLog {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.history) == 0 {
		return nil
	}
	return f.history[len(f.history)-1].Logs[source]
}

// point is a point of the history.
type point struct {
	totals
	// Logs has the sources that answered, by name.
	Logs map[string]*retainedLog `json:"logs,omitempty"`
}

// expired reports whether the history no longer keeps the point.
func (p point) expired(now time.Time) bool { return now.UnixMilli()-p.Ms > historySpan.Milliseconds() }
