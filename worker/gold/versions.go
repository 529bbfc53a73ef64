package gold

import (
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/class"
)

var _ class.Tidier = connector{}

// KeptVersions implements class.Tidier.
func (g connector) KeptVersions() config.Versions { return g.Versions }

// IsForeign implements class.Tidier.
func (g connector) IsForeign(s *delta.Snapshot) bool {
	writer, _ := Writer(s)
	return writer != g.Name
}
