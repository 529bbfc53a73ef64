package watch

// NeedsIndex reports whether Inspect has yet to read rows, for which it needs the key index. x may be nil.
func (x *Watcher) NeedsIndex() bool { return x != nil && !x.hidden.read }
