package worker

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/task/watchdog"
)

func TestTaskThatWasDeniedAccessRecoversByItself(t *testing.T) {
	t.Parallel()
	for name, refusal := range map[string]error{
		"storage": fmt.Errorf("put a file: %w", objstore.ErrPermission),
		"Kafka":   class.BrokerError(kafka.ErrAuthorization),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startScript(t, func(ctx context.Context, task *class.Task) error {
					delay.Sleep(ctx, time.Second)
					task.Status.Done(0) // it may read
					delay.Sleep(ctx, time.Second)
					return refusal
				})
				pass(2 * time.Second)

				for range 1200 {
					s.want("while access is denied", cluster.HealthFailed, "retried")
					pass(250 * time.Millisecond)
				}

				if runs := s.runs.Load(); runs < 10 || runs > 20 {
					t.Fatalf("the task has had %d runs in five minutes, want about one in 30 seconds", runs)
				}
				s.cured.Store(true)
				pass(40 * time.Second)
				s.want("after access was granted", cluster.HealthOK, "")
			})
		})
	}
}

func TestDeniedTaskStaysFailedUntilItsPacedCommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startScript(t, func(ctx context.Context, task *class.Task) error {
			watchdog.From(ctx).Hold("0", time.Now().Add(20*time.Second))
			for range 20 {
				delay.Sleep(ctx, time.Second)
				task.Status.Done(0)
			}
			return fmt.Errorf("put a file: %w", objstore.ErrPermission)
		})

		pass(21 * time.Second)
		for range 120 {
			s.want("while access is denied", cluster.HealthFailed, "retried")
			pass(time.Second)
		}
	})
}

func TestADeniedRunHasRecoveredOnceItHasOutlastedItsFirstCommit(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct{ interval, held, firstStep, want time.Duration }{
		"the commit interval":  {interval: 10 * time.Second, want: 16 * time.Second},
		"a postponed commit":   {interval: 10 * time.Second, held: time.Minute, want: 66 * time.Second},
		"a lengthy first step": {firstStep: 30 * time.Second, want: 30 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			run := &taskRun{watchdog: watchdog.New(time.Hour), began: time.Now()}
			run.commitInterval.Store(int64(c.interval))
			run.watchdog.Begin()

			for elapsed := time.Duration(0); elapsed <= c.want; elapsed += time.Second {
				run.watchdog.Hold("0", time.Now().Add(c.held)) // Only the first of these commits counts.
				if elapsed >= c.firstStep {
					run.done(0)
				}

				expect.Equal(t, run.hasRecovered(), elapsed == c.want, name, elapsed)
				time.Sleep(time.Second)
			}
		})
	}
}
