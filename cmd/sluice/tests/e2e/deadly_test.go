package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// Every commit of one table kills the node. Nodes are restarted, as Kubernetes would, until the cluster holds that table back. The
// other table then runs. Without the fault, the first one catches up by itself.
func TestTaskThatKillsItsNodesIsDelayed(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			t.Parallel()

			c, w := wideCluster(t, size, 2, 1, 10, map[string]string{"commit.interval.ms": "200"})
			feeds := w.feeds()

			// Bronze gets its properties a moment after the first rows, and silver then commits its progress over that version. If that came
			// after the restart, both tables would be deadly.
			for _, topic := range w.topics {
				awaitProperties(t, c.nodes[0].lake, "silver/"+topic)
				awaitProperties(t, c.nodes[0].lake, "bronze/"+topic)
			}
			c.nodes[0].caughtUp(t, "shop", w.ends, feeds, time.Minute)

			restart := func(env ...string) {
				for _, n := range c.nodes {
					n.Kill()
					n.env = env
					n.start(t)
				}
			}

			restart("SLUICE_CRASH_AT=silver-before-commit:1")
			w.topics = w.topics[:1]
			w.first, w.rows = 10, 20_000
			w.fill(t)
			proc.Eventually(t, 3*time.Minute, "only the deadly task is delayed", func() (bool, string) {
				for _, n := range c.nodes {
					if !n.running() {
						n.start(t)
					}
				}

				tasks, problem := c.nodes[0].tasks(t)
				for _, task := range tasks {
					deadly := task.Name == "shop/t/silver/"+w.topics[0]
					if task.State != "RUNNING" || strings.Contains(task.Trace, "delayed until") != deadly {
						return false, fmt.Sprint(tasks)
					}
				}
				return len(tasks) > 0, problem
			})

			restart()
			c.whole(t)
			c.nodes[0].caughtUp(t, "shop", w.ends, feeds, 3*time.Minute)
		})
	}
}

// awaitProperties waits for the commit that stores how long a new table keeps its versions. It follows the creation and the first rows.
func awaitProperties(t *testing.T, lake, table string) {
	t.Helper()
	bucket := expect.Must(stores.Open(t.Context(), lake))
	defer bucket.Close()

	proc.Eventually(t, time.Minute, table+" has its properties", func() (bool, string) {
		for object, err := range bucket.List(t.Context(), table+"/_delta_log/", "") {
			if err != nil {
				return false, err.Error()
			}
			commit, _ := bucket.Get(t.Context(), object.Key) // A temporary file may be gone.
			if strings.HasSuffix(object.Key, ".json") && strings.Contains(string(commit), "SET TBLPROPERTIES") {
				return true, ""
			}
		}

		return false, "no commit sets them"
	})
}
