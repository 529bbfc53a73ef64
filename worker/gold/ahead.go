package gold

import "sluice.io/sluice/internal/lake/delta"

// WithoutSources returns the metadata of a gold table that does not know which versions it reflects. A Maintainer then accepts earlier
// versions of the sources than before, as it does for sources that were created again.
func WithoutSources(m *delta.Metadata) *delta.Metadata {
	m = m.Clone()
	delete(m.Configuration, propSources)
	return m
}

// IsAhead reports whether a gold table reflects a later version of one of its sources than the given one.
func IsAhead(table, source *delta.Snapshot) bool {
	path := source.Table().Path()
	return origins(table)[path].ID == source.Metadata.ID && Sources(table)[path] > source.Version
}
