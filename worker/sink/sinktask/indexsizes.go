package sinktask

import "sluice.io/sluice/internal/cluster"

// IndexSizes returns the bytes of each task's key indexes, in memory and on disk.
func (r *Runner) IndexSizes() map[cluster.TaskID]int64 {
	r.Statistics.mu.Lock()
	defer r.Statistics.mu.Unlock()
	sizes := map[cluster.TaskID]int64{}
	for _, t := range r.Statistics.tables {
		t.mu.Lock()
		sizes[t.task] += t.stats.IndexBytes + t.stats.IndexDisk
		t.mu.Unlock()
	}
	return sizes
}

// AllIndexBytes returns the bytes of all key indexes on this node, including those of standbys.
func (r *Runner) AllIndexBytes() int64 {
	sum := r.Indexes.followedBytes()
	for _, bytes := range r.IndexSizes() {
		sum += bytes
	}
	return sum
}
