package delta

// Checksum returns a checksum of the commit that made this version, or 0 if the commit was not read.
func (s *Snapshot) Checksum() uint64 { return s.sum }
