package scenarios

import (
	"fmt"
	"strconv"
	"strings"
	"sync"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

// This file has the commands that show what reading the logs of tables costs.

// commitReads counts the node's requests for each commit. It is safe for concurrent use.
type commitReads struct {
	mu     sync.Mutex
	counts map[string]int
}

func (c *commitReads) add(r storetest.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts != nil && r.Is(storetest.Read) && strings.Contains(r.Key, "/_delta_log/") {
		c.counts[r.Key]++
	}
}

// take returns the counts, and starts again.
func (c *commitReads) take() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()

	counts := c.counts
	c.counts = map[string]int{}
	return counts
}

// countRequests says how often the node has loaded a log since the last program began. Without a checkpoint, each load reads version 1.
func (f *fixture) countRequests([]string) string {
	counts := f.commitReads.take()

	var lines []string
	for _, key := range f.objects(fmt.Sprintf("*/_delta_log/%020d.json", 1)) {
		if table, _, _ := strings.Cut(key, "/_delta_log/"); counts[key] > 0 {
			lines = append(lines, fmt.Sprint(table, " ", counts[key]))
		}
	}
	return sortedLines(lines, "none")
}

// age adds a number of commits to the log of each silver table.
func (f *fixture) age(args []string) {
	for name := range f.sent {
		table := f.snapshot("silver/" + name).Table()
		for range expect.Must(strconv.Atoi(args[0])) {
			c := table.NewCommit(table.Cached())
			c.Progress(fmt.Sprint("age-", table.Cached().Version), -1, 1)
			f.must(c.Do(f.ctx).Err)
		}
	}
}

// validate prints the effects of changing some properties. Unlike the command line, it sends one request, and asks for no sample.
func (f *fixture) validate(changes []string) result {
	f.editFile(append(changes, "name="+sinkName))

	var report struct{ Effects []apitypes.Effect }
	f.request("PUT", "/connector-plugins/LakehouseSink/config/validate?warnings=true", f.file, &report)
	return result{output: fmt.Sprint(report.Effects)}
}
