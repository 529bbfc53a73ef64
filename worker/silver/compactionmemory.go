package silver

import (
	"context"

	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/silver/compact"
)

// The buffers of a compaction take about bufferFactor times the size of its files, and rowBufferBytes for each row, however well that
// compresses. They take at most mostBufferBytes, since it streams the files.
const bufferFactor, rowBufferBytes, mostBufferBytes = 4, 384, 8 << 20

// compactionMemory is what a compaction holds of Options.Compactions and Options.Rewrites.
type compactionMemory struct{ largeRows, buffers memshare.Grant }

// Release returns the memory to its pools.
func (c *compactionMemory) Release() {
	c.largeRows.Release()
	c.buffers.Release()
}

// admitCompaction is planCompaction with the memory for the buffers too, so that tables take turns when many are due at once (D9).
func (m *Merger) admitCompaction(ctx context.Context, behind bool) (compact.Plan, compactionMemory, error) {
	probe, free := m.options.Rewrites.TryReserve(m.awaitedBuffers)
	probe.Release()
	if !free {
		return compact.Plan{}, compactionMemory{}, nil
	}

	m.awaitedBuffers = 0
	plan, largeRows, err := m.planCompaction(ctx, behind)
	memory := compactionMemory{largeRows: largeRows}
	if err != nil || len(plan.Files) == 0 {
		return plan, memory, err
	}

	var bytes int64
	for _, ordinal := range plan.Files {
		f := m.Index.File(ordinal)
		bytes += bufferFactor*f.Size + rowBufferBytes*f.Rows
	}
	need := min(bytes, mostBufferBytes)

	// A large compaction can last for minutes, so it must leave an eighth of the pool to small ones.
	var spare int64
	if size := m.options.Rewrites.Size(); need > size/8 {
		spare = size / 8
		need = min(need, size-spare)
	}
	left, leaves := m.options.Rewrites.TryReserve(spare)
	memory.buffers, free = m.options.Rewrites.TryReserve(need)
	left.Release()

	if !leaves || !free {
		memory.Release()
		m.awaitedBuffers = need + spare
		m.planner = compact.Planner{} // it would not propose the same files again
		return compact.Plan{}, compactionMemory{}, nil
	}

	return plan, memory, nil
}
