package bronze

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

// A trouble that lasts is logged once, though each try fails at a file of another name.
func TestTroubleIsLoggedOnce(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	o := options(mem.New("lake"), makeLog(1, 1))
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	a := New(o)
	for i := range 5 {
		a.setWaitReason(fmt.Errorf("write /lake/.sluice-tmp-1%dcvg4-%d: no space left on device", i, i*7))
	}

	first := a.Trouble()
	a.setWaitReason(nil)
	a.setWaitReason(fmt.Errorf("permission denied"))
	if said := strings.Count(log.String(), "bronze is waiting"); said != 2 || !strings.Contains(first, "tmp-10cvg4-0") ||
		a.Trouble() != "permission denied" {
		t.Errorf("said %d times, first %q, then %q:\n%s", said, first, a.Trouble(), log.String())
	}
}

func TestACommitThatTakesAWholeIntervalIsExplained(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		var logged strings.Builder
		n := startNode(t, lake, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&logged, nil)) })
		n.commit(record(0, 0, "v"))

		for i, want := range []string{"", "bronze commit 10.0 s: store latency"} {
			n.lake.Before(storetest.Write, func(context.Context, storetest.Request) error {
				time.Sleep(time.Duration(4+i) * time.Second)
				return nil
			})

			n.commit(record(0, int64(i+1), "v"))
			expect.Contains(t, logged.String(), want)
		}
	})
}
