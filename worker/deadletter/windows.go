package deadletter

import (
	"encoding/binary"
	"slices"
	"time"
)

// IsWindowKey reports whether a record key ends as ksqlDB and Kafka Streams end that of a window: with its start, in eight bytes of
// milliseconds. No text ends like that, since the first two of them are zero.
func IsWindowKey(key []byte) bool {
	const timeBytes = 8
	if len(key) <= timeBytes {
		return false
	}

	year := time.UnixMilli(int64(binary.BigEndian.Uint64(key[len(key)-timeBytes:]))).UTC().Year()
	return year >= 2000 && year < 2100
}

// AreWindows reports whether a topic has letters with such keys.
func (l *Letters) AreWindows(topic string) bool {
	return slices.ContainsFunc(l.groups, func(g *group) bool { return g.topic == topic && g.hasWindows })
}
