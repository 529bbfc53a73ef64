package keyindex

// Working reports whether the Index has jobs, or runs that its manifest does not list yet.
func (k *Index) Working() bool { return len(k.jobs) > 0 || k.dirty }

// Suspend frees the entries of an Index that is not working, and keeps its runs. Rows and Ended are nil until Reset is called. Until then
// the Index may only be stopped or closed, or asked for its options and DiskBytes.
func (k *Index) Suspend() {
	k.Reset()
	k.Rows, k.Ended = nil, nil
	k.lake = newLake(nil, nil)
}
