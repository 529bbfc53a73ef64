package scrub

import "sluice.io/sluice/connectors"

// IsRemoved reports whether a record is a result of Removed.
func IsRemoved(rec *connectors.Record) bool { return string(rec.Value) == removedValue }

// Failures returns how often the Scrubber could not decode a record, so that it could only search its text.
func (s *Scrubber) Failures() int { return s.failures }

// Guesses returns how often such a search has removed a member that need not be the column, because it has another path.
func (s *Scrubber) Guesses() int { return s.guesses }
