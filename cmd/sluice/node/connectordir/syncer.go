// Package connectordir keeps a cluster's connectors equal to the files in the setting connectors.dir.
//
// Every node reads its directory every few seconds. The leader applies a version once it has read it twice, since the files may be
// written one by one, and once all live nodes report its digest, since a stale directory looks like a rollback. The other nodes copy the
// leader's status. The Raft log only stores the origin of each connector, so a new leader starts by comparing everything again.
package connectordir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/privacy/reveal"
)

const (
	// interval is the time between two reads.
	interval = time.Second
	// staleAfter is how long a node vouches for what it has read.
	staleAfter = 30 * time.Second
	// waitGrace is how long nodes may differ before that needs attention. Kubernetes can take two minutes to update a volume.
	waitGrace = 3 * time.Minute
	// maxPause limits the time between two comparisons of unchanged files with unchanged connectors. The outcome can still change, because
	// validation contacts brokers and databases.
	maxPause = time.Minute
	// roundTimeout limits one round.
	roundTimeout = 10 * time.Minute
	// maxDetail limits the text of a status, in bytes.
	maxDetail = 4096
)

// Cluster is what a Syncer needs of the coordinator.
type Cluster interface {
	NodeID() string
	LeaderInfo() cluster.LeaderInfo
	HoldsLease() bool
	Members() []cluster.Member
	Connectors() []cluster.Connector
	Sync(ctx context.Context) error
	// Ask passes a request to Syncer.Answer on any node.
	Ask(ctx context.Context, node string, body []byte) ([]byte, error)
	PutFromFile(ctx context.Context, c cluster.Connector) error
	DeleteFromFile(ctx context.Context, name string, remember map[string]string) error
	DeletedConnectors() []cluster.Connector
}

// Rules is what a Syncer needs to know about configurations.
type Rules interface {
	// Complete returns the configuration to store for one in a file. current is the stored one, or nil.
	Complete(ctx context.Context, props, current map[string]string) (map[string]string, error)
	// Checker returns a function that validates a connector for a cluster that has the planned ones.
	Checker(planned []cluster.Connector) func(context.Context, cluster.Connector) error
	reveal.Evidence
}

// Options configure a Syncer.
type Options struct {
	Dir     string
	Cluster Cluster
	Rules   Rules
	// Blocker returns why the node must not change connectors yet, or "".
	Blocker func() string
	// Audit receives a line for each change.
	Log, Audit *slog.Logger
}

// Syncer is one node's part in applying the directory.
type Syncer struct {
	Options

	// These belong to Run.
	waitingSince time.Time
	last         attempt

	mu     sync.Mutex
	latest contents
	readAt time.Time
	status cluster.FilesStatus
	// applied is the version that was last applied, or "" if that is unknown or a later one was applied in part.
	applied string
	// awaited is the digest of the version that waits for a confirmation, and confirmed that of the version that has one.
	awaited, confirmed string
}

// attempt is a comparison of the files with the cluster.
type attempt struct {
	// input identifies the files, the connectors and the confirmation.
	input  string
	at     time.Time
	pause  time.Duration
	status cluster.FilesStatus
}

// New returns a Syncer, which does nothing until Run is called.
func New(o Options) *Syncer {
	return &Syncer{Options: o, status: cluster.FilesStatus{State: cluster.FilesWaiting, Detail: "the node is starting"}}
}

// Status implements api.Files.
func (s *Syncer) Status() cluster.FilesStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.currentStatus()
}

// currentStatus returns the last status, unless a read of the directory hangs. The caller holds s.mu.
func (s *Syncer) currentStatus() cluster.FilesStatus {
	if s.readAt.IsZero() || time.Since(s.readAt) <= staleAfter+roundTimeout {
		return s.status
	}
	return cluster.FilesStatus{
		State:          cluster.FilesWaiting,
		NeedsAttention: true,
		Detail:         "node " + s.Cluster.NodeID() + " has not read connectors.dir recently: check the file system of " + s.Dir,
	}
}

// Run reads and applies the directory until ctx ends.
func (s *Syncer) Run(ctx context.Context) error {
	for {
		s.round(ctx)
		if !delay.Sleep(ctx, interval) {
			return nil
		}
	}
}

func (s *Syncer) leads() bool { return s.Cluster.LeaderInfo().Self && s.Cluster.HoldsLease() }

func (s *Syncer) round(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()

	c := read(s.Dir)
	settled := s.noteRead(c)
	switch leader := s.Cluster.LeaderInfo(); {
	case !leader.Self:
		s.forgetAttempt()
		s.follow(ctx, leader.ID)
	case settled && s.leads():
		status := s.lead(ctx, c)
		if !errors.Is(ctx.Err(), context.Canceled) && s.leads() {
			s.logChange(status)
			s.publish(status)
		}
	}
}

// noteRead stores the result of a read, and reports whether the previous one was the same.
func (s *Syncer) noteRead(c contents) (settled bool) {
	s.mu.Lock()
	settled = s.latest.equal(c)
	s.latest = c
	s.readAt = time.Now()
	s.mu.Unlock()
	if !settled {
		s.forgetAttempt()
	}
	return settled
}

func (s *Syncer) forgetAttempt() {
	s.last = attempt{}
	s.endConfirmation()
}

func (s *Syncer) endConfirmation() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.awaited = ""
	s.confirmed = ""
}

func (s *Syncer) publish(status cluster.FilesStatus) {
	if status.State != cluster.FilesWaiting {
		s.waitingSince = time.Time{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	s.status = status
	if status.State == cluster.FilesApplied {
		s.applied = status.Version
	} else if status.State == cluster.FilesFailed {
		s.applied = ""
	}
}

func (s *Syncer) logChange(status cluster.FilesStatus) {
	switch {
	case status == s.Status():
	case status.NeedsAttention:
		s.Log.Warn(status.Detail, "state", status.State, "version", status.Version)
	default:
		s.Log.Info("the state of connectors.dir has changed", "state", status.State, "version", status.Version, "detail", status.Detail)
	}
}

// follow copies the status of the leader.
func (s *Syncer) follow(ctx context.Context, leader string) {
	if leader == "" {
		return // the cluster reports that by itself
	}
	r := s.ask(ctx, leader, request{})
	if r.Status == nil {
		r.Status = new(s.waiting("", "the leader "+leader+" "+r.Problem))
	}

	s.mu.Lock()
	s.applied = cmp.Or(r.Applied, s.applied)
	s.mu.Unlock()
	s.publish(*r.Status)
}

// lead does the leader's work with contents that have settled.
func (s *Syncer) lead(ctx context.Context, c contents) cluster.FilesStatus {
	if errors.Is(c.err, errNoFiles) {
		return s.empty(c.err)
	}
	if c.err != nil {
		return invalid(c, c.err)
	}

	reason := s.Blocker()
	if reason == "" {
		reason = s.dissent(ctx, c)
	}

	switch {
	case reason == "":
		return s.reconcile(ctx, c)
	case s.last.status.NeedsAttention: // Neither problem may hide the other, since fixing one would not be enough.
		last := s.last.status
		return problem(last.State, last.Version, "connectors.dir is not applied, because "+reason+". The last attempt reported: "+last.Detail)
	}

	return s.waiting(c.version, reason)
}

// reconcile applies contents on which all nodes agree, unless it has recently tried that with the same input.
func (s *Syncer) reconcile(ctx context.Context, c contents) cluster.FilesStatus {
	s.mu.Lock()
	confirmed := s.confirmed == c.digest
	s.mu.Unlock()
	var input strings.Builder
	fmt.Fprintln(&input, c.digest, confirmed)
	for _, k := range s.Cluster.Connectors() {
		fmt.Fprintln(&input, k.Name, k.Version, k.Origin)
	}

	pause := interval
	if input.String() == s.last.input {
		if time.Since(s.last.at) < s.last.pause {
			return s.last.status
		}
		pause = min(2*s.last.pause, maxPause)
	}

	status := s.apply(ctx, c, confirmed)
	s.last = attempt{input: input.String(), at: time.Now(), pause: pause, status: status}
	return status
}

func (s *Syncer) apply(ctx context.Context, c contents, confirmed bool) cluster.FilesStatus {
	if err := s.Cluster.Sync(ctx); err != nil {
		return s.waiting(c.version, err.Error())
	}

	p, err := s.plan(ctx, c, s.Cluster.Connectors())
	if err == nil {
		err = s.check(ctx, p)
	}
	if err != nil {
		return invalid(c, err)
	}

	if found := s.revelations(ctx, p); len(found) > 0 && !confirmed {
		s.mu.Lock()
		s.awaited = c.digest
		s.mu.Unlock()
		return problem(cluster.FilesUnconfirmed, c.version, fmt.Sprintf("connectors.dir is not applied, because it would reveal hidden "+
			"data. Restore the files, or run `%s` if that is intended. %s", notice.Command("sluice", "connector", "confirm", c.version),
			strings.Join(found, "; ")))
	}

	if !p.isEmpty() && !read(s.Dir).equal(c) { // validation can take long
		return s.waiting(c.version, "the files have changed again")
	}
	if err := s.carryOut(ctx, p, c.version); err != nil {
		return problem(cluster.FilesFailed, c.version, "connectors.dir is not completely applied, and the leader keeps trying: "+err.Error())
	}
	s.endConfirmation()
	return cluster.FilesStatus{State: cluster.FilesApplied, Version: c.version}
}

// empty is the status of a directory without files. That is normal until the first connector is added.
func (s *Syncer) empty(why error) cluster.FilesStatus {
	if !slices.ContainsFunc(s.Cluster.Connectors(), func(k cluster.Connector) bool { return k.Origin.File != "" }) {
		return cluster.FilesStatus{State: cluster.FilesEmpty, Detail: why.Error()}
	}
	return problem(cluster.FilesEmpty, "", fmt.Sprintf("connectors.dir %v. The connectors that came from it keep running: restore their "+
		"files, or add a file that contains only [] to delete them", why))
}

func (s *Syncer) waiting(version, reason string) cluster.FilesStatus {
	if s.waitingSince.IsZero() {
		s.waitingSince = time.Now()
	}
	if time.Since(s.waitingSince) < waitGrace {
		return cluster.FilesStatus{State: cluster.FilesWaiting, Version: version, Detail: reason}
	}
	return problem(cluster.FilesWaiting, version, "connectors.dir is not applied, because "+reason+". All live nodes need this setting "+
		"and the same files")
}

func invalid(c contents, err error) cluster.FilesStatus {
	return problem(cluster.FilesInvalid, c.version, "nothing in connectors.dir is applied until this is corrected: "+err.Error())
}

func problem(state cluster.FilesState, version, detail string) cluster.FilesStatus {
	if len(detail) > maxDetail {
		detail = strings.ToValidUTF8(detail[:maxDetail], "") + "…"
	}
	return cluster.FilesStatus{State: state, Version: version, Detail: strings.ReplaceAll(detail, "\n", "; "), NeedsAttention: true}
}
