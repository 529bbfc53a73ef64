package backup

import "sync"

// Step is a part of a run, in words for people.
type Step string

// The steps of a run, in their order. CopyingFiles counts bytes, Publishing counts objects, and the others count tables.
const (
	Choosing     Step = "choosing versions"
	CopyingLogs  Step = "copying logs"
	CopyingFiles Step = "copying data files"
	Publishing   Step = "updating the backup"
	Checking     Step = "checking"
)

// Progress receives how much of a step is done. total is 0 if it is not known. Calls do not overlap.
type Progress func(step Step, done, total int64)

// Counts are the changes that a run has made to the destination.
type Counts struct {
	FilesCopied  int64 `json:"files_copied"`
	BytesCopied  int64 `json:"bytes_copied"`
	FilesRemoved int64 `json:"files_removed"`
}

// meter counts the work of a run. It is safe for concurrent use, and its zero value reports to nobody.
type meter struct {
	report Progress

	mu          sync.Mutex
	step        Step
	done, total int64
	counts      Counts
}

func (m *meter) begin(step Step, total int64) {
	m.mu.Lock()
	m.step = step
	m.done, m.total = 0, total
	m.mu.Unlock()
	m.advance(0)
}

func (m *meter) advance(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.done += n
	if m.report != nil {
		m.report(m.step, m.done, m.total)
	}
}

func (m *meter) copied(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.counts.FilesCopied++
	m.counts.BytesCopied += bytes
}

func (m *meter) removed() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.counts.FilesRemoved++
}
