package mirrorstate

import "sluice.io/sluice/internal/apitypes"

// SinkName returns the name of the sink that a mirror creates for a source.
func SinkName(source string) string { return apitypes.SourceSinkName(source) }
