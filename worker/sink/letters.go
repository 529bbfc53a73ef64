package sink

// Retries implements class.Retrier.
func (s *connector) Retries() bool { return s.SilverEnabled }
