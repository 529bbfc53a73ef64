package keycopy

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync"

	"sluice.io/sluice/internal/notice"
)

const (
	// maxFields limits the fields whose samples are remembered.
	maxFields = 10_000
	// certainKeys is the number of distinct keys that leave no doubt if all of them match.
	certainKeys = 10
)

var seed = maphash.MakeSeed()

// Samples is what some Detectors have seen together, so that it does not matter which of them gets a record. The zero value is ready.
type Samples struct {
	mu     sync.Mutex
	fields map[topicField]*fieldSamples
}

type topicField struct{ sink, topic, field string }

// fieldSamples is what the samples of a hidden field have shown.
type fieldSamples struct {
	matches     []uint64 // the hashes of the first distinct values that were in their records' keys
	hasDiffered bool     // a value was not in the key
	// doubtful has the notices that a single value has opened.
	doubtful []notice.Key
}

// of returns the samples of a field. The caller must hold the lock.
func (s *Samples) of(sink, topic, field string) *fieldSamples {
	key := topicField{sink, topic, strings.Clone(field)}
	if s.fields == nil || (len(s.fields) >= maxFields && s.fields[key] == nil) {
		s.fields = map[topicField]*fieldSamples{}
	}
	if s.fields[key] == nil {
		s.fields[key] = &fieldSamples{}
	}
	return s.fields[key]
}

// note adds a sample, and reports whether it shows that keys repeat the field. One value among others that differ from their keys may be
// chance, as when an administrator has created all accounts, including their own. If that one came first, its notices are cleared.
func (f *fieldSamples) note(value string, isInKey bool, reporter notice.Reporter) bool {
	hash := maphash.String(seed, value)
	if isInKey && len(f.matches) < certainKeys && !slices.Contains(f.matches, hash) {
		f.matches = append(f.matches, hash)
	}
	f.hasDiffered = f.hasDiffered || !isInKey

	isChance := f.hasDiffered && len(f.matches) < 2
	if isChance {
		for _, key := range f.doubtful {
			reporter.Clear(key)
		}
		f.doubtful = nil
	}
	return isInKey && !isChance
}

// raise raises a notice about the field. One that was open before may rest on other values, so later samples do not clear it.
func (f *fieldSamples) raise(n notice.Notice, reporter notice.Reporter) {
	if len(f.matches) == 1 && !slices.Contains(f.doubtful, n.Key) && !slices.Contains(reporter.Keys(n.Kind), n.Key) {
		f.doubtful = append(f.doubtful, n.Key)
	}
	reporter.Raise(n)
}
