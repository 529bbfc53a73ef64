package checks

// NeedsIndex reports whether Inspect has yet to read rows, for which it needs the key index. wt may be nil.
func (wt *Watcher) NeedsIndex() bool { return wt != nil && (!wt.hidden.read || wt.oldest.isUnfinished) }
