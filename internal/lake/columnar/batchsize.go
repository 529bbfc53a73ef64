package columnar

import "sluice.io/sluice/internal/lake/parquet"

const (
	// BatchBytes is about the most memory that a batch of File.Read takes, unless a single row is larger.
	BatchBytes = 8 << 20
	// readAhead is what all columns of a row group fetch at a time, and minBlock the least for one column.
	readAhead, minBlock = 32 << 20, 16 << 10
)

// batchRows returns how many rows of a row group fit into BatchBytes.
func (f *File) batchRows(p *plan, g int) int64 {
	group := &f.meta.RowGroups[g]
	var bytes int64
	for _, field := range p.fields {
		before := bytes
		field.leaves(func(leaf *parquet.Node) { bytes += group.Columns[leaf.Column].DecodedSize(leaf) })
		if bytes == before { // the file lacks the column, and its nulls take memory too
			bytes += 8 * group.NumRows
		}
	}

	rowBytes := bytes / max(group.NumRows, 1)
	return max(BatchBytes/max(rowBytes, 1), 1)
}

// blockSize lowers the bytes that each column fetches at a time, until the columns of a row group fit into readAhead.
func (f *File) blockSize(p *plan, g, block int) int {
	if block <= 0 {
		block = parquet.DefaultBlock
	}

	for ; block > minBlock; block /= 2 {
		var bytes int64
		for _, field := range p.fields {
			field.leaves(func(leaf *parquet.Node) {
				bytes += min(f.meta.RowGroups[g].Columns[leaf.Column].Compressed, int64(block))
			})
		}
		if bytes <= readAhead {
			break
		}
	}

	return block
}
