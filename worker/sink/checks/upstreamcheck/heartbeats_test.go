package upstreamcheck

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/notice"
)

// pulse is a HeartbeatTopic in simulated time.
type pulse struct {
	beats   []time.Time
	changes int64
	failure error
}

func (p *pulse) Likely() bool                                      { return true }
func (p *pulse) End(context.Context) (int64, error)                { return int64(len(p.beats)), p.failure }
func (p *pulse) Rhythm(context.Context) (Rhythm, error)            { return rhythmOf(p.beats), nil }
func (p *pulse) ChangesEnd(context.Context, string) (int64, error) { return p.changes, nil }

func TestHeartbeats(t *testing.T) {
	for _, interval := range []time.Duration{10 * time.Second, 5 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			topic, reporter := &pulse{}, &notice.List{}
			fresh := Heartbeats{Name: "beats", Topic: topic, Notices: reporter, MinSilence: time.Minute, Log: slog.New(slog.DiscardHandler)}
			watch := fresh
			after := func(d time.Duration, what string, notices int) {
				t.Helper()
				for end := time.Now().Add(d); time.Now().Before(end); {
					pause, _ := watch.Poll(t.Context())
					time.Sleep(pause)
				}
				if len(reporter.All()) != notices {
					t.Fatalf("every %v, %s: the notices are %v", interval, what, reporter.All())
				}
			}

			beat := func() { topic.beats = append(topic.beats, time.Now().Add(-time.Hour)) } // its clock is wrong
			limit := max(time.Minute, 3*interval)
			for range 5 {
				beat()
				after(interval, "while it runs", 0)
			}

			watch = fresh
			beat()
			after(interval, "after a restart of the sink", 0)
			beat()
			after(limit-5*time.Second, "while the connector restarts", 0)
			for range 200 {
				topic.changes++
				after(10*time.Second, "during a snapshot", 0)
			}

			topic.failure = errors.New("the broker is down")
			after(time.Hour, "without a broker", 0)
			topic.failure = nil
			after(limit/2, "just after the broker's return", 0)
			after(limit, "after the connector has stopped", 1)
			watch = fresh
			after(10*time.Second, "after another restart of the sink", 1)
			reporter.Clear(watch.key())
			after(limit/2, "after the notice was lost", 1)
			beat()
			after(interval, "after the next heartbeat", 0)
		})
	}
}

func TestABurstIsNoRhythm(t *testing.T) {
	now := time.Now()
	if r := rhythmOf([]time.Time{now, now, now.Add(time.Millisecond), now.Add(5 * time.Millisecond)}); r != (Rhythm{}) {
		t.Error(r)
	}
}
