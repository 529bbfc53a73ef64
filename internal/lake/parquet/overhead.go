package parquet

// Overhead returns approximately how much memory the writer has besides its finished pages.
func (f *FileWriter) Overhead() int64 {
	n := (&Buffers{columns: f.columns}).Size()
	for _, c := range f.columns {
		n += int64(cap(c.sizer.values))
		if d := c.dict; d != nil {
			n += int64(cap(d.plain) + 4*(cap(d.starts)+cap(d.slots)+cap(d.hashes)))
		}
	}
	return n
}
