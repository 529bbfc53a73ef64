package columnar

// Overhead returns approximately how much memory the writer has for dictionaries and unfinished pages.
func (w *Writer) Overhead() int64 { return w.w.Overhead() }
