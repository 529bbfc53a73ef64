// Package dismissals saves in the lake which notices were dismissed, so that they stay dismissed when the Raft log is lost.
//
// Each connector has one object. The entries that a cluster has written only mirror its own state. A cluster that finds entries of another
// one has taken its place, by a restore, an adoption or a start with an empty data directory. It dismisses each of those notices once,
// when its tasks raise it again.
package dismissals

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	// inheritFor is how long a running connector may take to raise a notice again. After that, the notice has a new cause.
	inheritFor = time.Hour

	pollInterval  = time.Second
	retryInterval = 30 * time.Second
	// pollPerConnector lengthens pollInterval in a large cluster, since each poll reads the status of every connector.
	pollPerConnector = 10 * time.Millisecond
	timeout          = 10 * time.Second
)

type document struct {
	Version int     `json:"version"`
	Entries []entry `json:"dismissed"`
}

// entry is a dismissed notice.
type entry struct {
	Cluster string `json:"cluster"`
	Kind    string `json:"kind"`
	Table   string `json:"table,omitempty"`
	Subject string `json:"subject,omitempty"`
	// Digest is a hash of the text, and Count the number of events. They are set for a notice that a further event opens again.
	Digest string `json:"digest,omitempty"`
	Count  int64  `json:"count,omitempty"`
	// ExpiresMs is set when another cluster first runs the connector.
	ExpiresMs int64 `json:"expires_ms,omitempty"`
}

func entryOf(cluster string, n notice.Notice) entry {
	e := entry{Cluster: cluster, Kind: n.Kind, Table: n.Table, Subject: n.Subject}
	if n.Reopens || n.Information { // dismissing information does not accept a problem that later has the same key
		e.Digest = digest(n)
		e.Count = n.Count
	}
	return e
}

func digest(n notice.Notice) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, n.Text, n.Information)))
}

func (e entry) covers(n notice.Notice) bool {
	key := notice.Key{Kind: e.Kind, Table: e.Table, Subject: e.Subject}
	return key == n.Key && (e.Digest == "" || (e.Digest == digest(n) && n.Count <= e.Count))
}

func (e entry) expired() bool { return e.ExpiresMs != 0 && time.Now().UnixMilli() >= e.ExpiresMs }

// Cluster is what a Syncer needs of the coordinator.
type Cluster interface {
	ClusterID() string
	Connectors() []cluster.Connector
	Status(connector string) (cluster.ConnectorStatus, error)
	Dismiss(ctx context.Context, connector string, keys []notice.Key) error
}

// Syncer keeps the dismissals of a cluster and those in its lake in line. It is safe for concurrent use.
type Syncer struct {
	Cluster Cluster
	// Leads reports whether this node is the leader, and has the current state.
	Leads func() bool
	// Lake returns the node's lake, which stays open.
	Lake func(context.Context) (objstore.Bucket, error)
	Log  *slog.Logger
}

// Run works while this node is the leader, until ctx ends. After reading each object once, it sends requests only for changes.
func (s *Syncer) Run(ctx context.Context) error {
	saved := map[string][]entry{}
	pause := pollInterval
	for {
		if !delay.Sleep(ctx, pause) {
			return nil
		}
		pause = max(pollInterval, time.Duration(len(saved))*pollPerConnector)

		if !s.Leads() {
			clear(saved)
		} else if err := s.updateAll(ctx, saved); err != nil && ctx.Err() == nil {
			s.Log.Warn("cannot read or save the dismissed notices in the lake; trying again later", "error", err)
			pause = retryInterval
		}
	}
}

// updateAll updates the objects that are out of date. saved has their contents by connector, as far as they are known.
func (s *Syncer) updateAll(ctx context.Context, saved map[string][]entry) error {
	names := slices.Collect(maps.Keys(saved)) // includes connectors that were just deleted
	for _, c := range s.Cluster.Connectors() {
		if _, known := saved[c.Name]; !known {
			names = append(names, c.Name)
		}
	}

	for _, name := range names {
		old, known := saved[name]
		wanted, _, exists := s.plan(name, old)
		if !known || !slices.Equal(wanted, old) {
			entries, err := s.update(ctx, name)
			if err != nil {
				return err
			}
			saved[name] = entries
		}

		if !exists {
			delete(saved, name)
		}
	}

	return nil
}

// Save saves the dismissals of a connector now. It may be called on any node.
func (s *Syncer) Save(ctx context.Context, connector string) error {
	_, err := s.update(ctx, connector)
	return err
}

// plan returns the entries that a connector's object should have, and the open notices that another cluster had dismissed.
func (s *Syncer) plan(connector string, saved []entry) (entries []entry, inherited []notice.Key, exists bool) {
	st, err := s.Cluster.Status(connector)
	if err != nil {
		return nil, nil, false
	}

	clusterID := s.Cluster.ClusterID()
	pending := slices.DeleteFunc(slices.Clone(saved), func(e entry) bool { return e.Cluster == clusterID || e.expired() })
	for _, n := range st.Notices {
		i := slices.IndexFunc(pending, func(e entry) bool { return e.covers(n) })
		if i >= 0 {
			pending = slices.Delete(pending, i, i+1)
			inherited = append(inherited, n.Key)
		}
		if i >= 0 || n.Dismissed {
			entries = append(entries, entryOf(clusterID, n))
		}
	}

	for _, e := range pending {
		if st.State == cluster.Running {
			e.ExpiresMs = cmp.Or(e.ExpiresMs, time.Now().Add(inheritFor).UnixMilli())
		}
		entries = append(entries, e)
	}
	return entries, inherited, true
}

// update carries out the plan for a connector, and returns what its object then contains.
func (s *Syncer) update(ctx context.Context, connector string) ([]entry, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	lake, err := s.Lake(ctx)
	if err != nil {
		return nil, err
	}

	key := fmt.Sprintf("%s%.16x.json", lakeformat.Dismissed, sha256.Sum256([]byte(connector))) // a name may be too long for a file
	saved, err := lakejson.Value[document](ctx, lakejson.Dismissals, lake, key)
	if err != nil {
		return nil, err
	}

	entries, inherited, _ := s.plan(connector, saved.Entries)
	if len(inherited) > 0 {
		if err := s.Cluster.Dismiss(ctx, connector, inherited); err != nil {
			return nil, err
		}
	}

	switch {
	case slices.Equal(entries, saved.Entries):
		return entries, nil
	case len(entries) == 0:
		return nil, lake.Delete(ctx, key)
	}

	return entries, lakejson.Dismissals.Write(ctx, lake, key, document{Version: lakejson.Dismissals.Version, Entries: entries})
}
