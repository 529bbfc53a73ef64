package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// thinRows is the number of rows that are thinned out at a time.
const thinRows = 100_000

// killDuringCompaction reports the pause after a kill that interrupts the rewriting of a large file. The lake must be on a disk.
func (l *large) killDuringCompaction() {
	var unfinished string
	l.pause("pause after SIGKILL during a compaction", 1, func() { unfinished = l.causeCompaction() }, func(owner *node) {
		owner.Kill()
		info, err := os.Stat(unfinished)
		if err != nil {
			l.b.Errorf("the compaction has ended before the kill: %v", err)
			return
		}
		l.b.Logf("the compaction had written %d bytes, after %d deletes", info.Size(), l.deleted)
	})
}

// causeCompaction deletes some of the oldest rows until a compaction rewrites their file, and returns the file that it is writing.
func (l *large) causeCompaction() string {
	l.calm()
	for l.wide.spared+thinRows < l.wide.rows {
		l.thin()
		for commits, began := len(l.seen()), time.Now(); len(l.seen()) < commits+3; time.Sleep(10 * time.Millisecond) {
			if file := l.unfinishedFile(); file != "" {
				return file
			}
			if time.Since(began) > largeLimit {
				l.b.Fatal("the deletes are not merged")
			}
		}
	}

	l.b.Fatal("no compaction has begun")
	return ""
}

// thin deletes two in five of the next thinRows rows, which is enough to have their file rewritten.
func (l *large) thin() {
	w := l.wide
	var deletes []*kgo.Record
	w.mu.Lock()
	for id := w.spared; id < w.spared+thinRows; id++ {
		if id%5 >= 3 {
			r := w.event(largeTopic, id, 'd')
			r.Value = bytes.Replace(r.Value, []byte(`"before":null,"after":`), []byte(`"after":null,"before":`), 1)
			deletes = append(deletes, r)
		}
	}

	w.spared += thinRows
	w.mu.Unlock()
	l.deleted += len(deletes)
	l.check(l.client.ProduceSync(l.b.Context(), deletes...).FirstErr())
}

// unfinishedFile returns a data file that is being written and is too large to hold only the updates of some commits, or "".
func (l *large) unfinishedFile() string {
	lake := strings.TrimPrefix(l.lake.bucket.URL(), "file://")
	files, err := filepath.Glob(filepath.Join(lake, largeTable, ".sluice-tmp-*"))
	l.check(err)
	for _, file := range files {
		if info, err := os.Stat(file); err == nil && info.Size() > 2<<20 && time.Since(info.ModTime()) < time.Second {
			return file
		}
	}
	return ""
}
