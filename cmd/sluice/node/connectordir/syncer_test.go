package connectordir

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
)

// pair is a cluster that n1 leads, and in which n2 never agrees. A write would panic. Package node tests real clusters.
type pair struct {
	Cluster
	answer func(body []byte) ([]byte, error)
}

func (pair) NodeID() string                 { return "n1" }
func (pair) HoldsLease() bool               { return true }
func (pair) LeaderInfo() cluster.LeaderInfo { return cluster.LeaderInfo{ID: "n1", Self: true} }

func (pair) Members() []cluster.Member {
	return []cluster.Member{{ID: "n1", Alive: true}, {ID: "n2", Alive: true}, {ID: "dead"}}
}

func (p pair) Ask(_ context.Context, _ string, body []byte) ([]byte, error) { return p.answer(body) }

func TestALongWaitNeedsAttention(t *testing.T) {
	answerOf := func(s *Syncer) func([]byte) ([]byte, error) {
		return func(body []byte) ([]byte, error) {
			return cluster.HandleCall(s.Answer)(t.Context(), body)
		}
	}

	for want, answer := range map[string]func([]byte) ([]byte, error){
		"node n2 does not answer":                     func([]byte) ([]byte, error) { return nil, context.DeadlineExceeded },
		"node n2 does not have the setting":           answerOf(nil),
		"node n2 has not read the directory recently": answerOf(New(Options{})),
	} {
		synctest.Test(t, func(t *testing.T) {
			s := New(Options{
				Dir:     fill(t, t.TempDir(), "a.yaml", "topics: a"),
				Cluster: pair{answer: answer},
				Blocker: func() string { return "" },
				Log:     slog.New(slog.DiscardHandler),
			})
			go func() { _ = s.Run(t.Context()) }()

			for _, late := range []bool{false, true} {
				time.Sleep(2 * time.Minute)
				got := s.Status()
				named := strings.Contains(got.Detail, want) && !strings.Contains(got.Detail, "dead")
				if got.State != cluster.FilesWaiting || got.NeedsAttention != late || !named {
					t.Errorf("%+v, want %s", got, want)
				}
			}
		})
	}
}

// The leader has just started with a stale directory, so only the other node knows what is applied.
func TestAWaitNamesTheAppliedVersion(t *testing.T) {
	t.Parallel()
	stale, current := read(fill(t, t.TempDir(), "a.yaml", "topics: a")), read(fill(t, t.TempDir(), "a.yaml", "topics: b"))
	other := New(Options{})
	other.noteRead(current)
	other.publish(cluster.FilesStatus{State: cluster.FilesApplied, Version: current.version})
	answer := func(body []byte) ([]byte, error) {
		return cluster.HandleCall(other.Answer)(t.Context(), body)
	}

	leader := New(Options{Cluster: pair{answer: answer}, Blocker: func() string { return "" }})
	want := "node n2 has version " + current.version + ", while the leader n1 has version " + stale.version +
		". The stale directory may be the leader's own. The applied version is " + current.version
	if got := leader.lead(t.Context(), stale); got.Detail != want {
		t.Errorf("%+v, want %s", got, want)
	}
}

func TestAPendingConfirmationDoesNotHideANodeThatHangs(t *testing.T) {
	t.Parallel()
	answer := func(body []byte) ([]byte, error) {
		return cluster.HandleCall(New(Options{}).Answer)(t.Context(), body)
	}

	leader := New(Options{Cluster: pair{answer: answer}, Blocker: func() string { return "" }})
	leader.last.status = problem(cluster.FilesUnconfirmed, "1", "it would reveal hidden data")
	got := leader.lead(t.Context(), read(fill(t, t.TempDir(), "a.yaml", "topics: a")))
	namesBoth := strings.Contains(got.Detail, "node n2 has not read") && strings.Contains(got.Detail, "it would reveal")
	if got.State != cluster.FilesUnconfirmed || !got.NeedsAttention || !namesBoth {
		t.Errorf("the status is %+v", got)
	}
}
