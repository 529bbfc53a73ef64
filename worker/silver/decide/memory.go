package decide

// Release returns the memory that Decide has reserved for stored rows. The caller has finished with the decisions.
func (w *Work) Release() { w.storedRows.Release() }
