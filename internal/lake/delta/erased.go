package delta

import (
	"fmt"

	"sluice.io/sluice/internal/lakeformat"
)

// PropErasedVersions contains the ErasedVersions of the last erasure. It is set together with PropHistoryDropped.
const PropErasedVersions = lakeformat.PropErasedVersions

const erasedVersionsFormat = "%d-%d"

// ErasedVersions are the last versions that an erasure has dropped, between which nothing but erasures has changed the rows. A reader that
// needs one of them can read the Successor instead, which differs only by the erased rows.
type ErasedVersions struct {
	// First is the first of the versions. The last one is the version before Successor.
	First int64
	// Successor is the version that has changed PropHistoryDropped, unless another commit has overtaken that one. Readers must check this.
	Successor int64
}

// String returns the value for PropErasedVersions.
func (e ErasedVersions) String() string {
	return fmt.Sprintf(erasedVersionsFormat, e.First, e.Successor)
}

// Contains reports whether a version is one of the erased ones.
func (e ErasedVersions) Contains(version int64) bool {
	return e.First <= version && version < e.Successor
}

// ErasedVersions returns the value of PropErasedVersions. It is zero, and contains no version, if the table has none.
func (s *Snapshot) ErasedVersions() ErasedVersions {
	text, ok := s.Property(PropErasedVersions)
	if !ok {
		return ErasedVersions{}
	}
	var e ErasedVersions
	if _, err := fmt.Sscanf(text, erasedVersionsFormat, &e.First, &e.Successor); err != nil || e.Successor > s.Version {
		return ErasedVersions{}
	}
	return e
}
