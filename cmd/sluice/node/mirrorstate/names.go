package mirrorstate

import "sluice.io/sluice/internal/sourcesink"

// SinkName returns the name of the sink that a mirror creates for a source.
func SinkName(source string) string { return sourcesink.Name(source) }
