package mirrorstate

// SinkName returns the name of the sink that a mirror creates for a source.
func SinkName(source string) string { return source + "-lake" }
