package class

import (
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
)

// Tidier is implemented by the connectors whose tasks call Host.Vacuum.
type Tidier interface {
	// KeptVersions returns the connector's settings versions.*.
	KeptVersions() config.Versions
	// IsForeign reports whether the table at the connector's path is somebody else's, which its task may not have found out yet.
	IsForeign(*delta.Snapshot) bool
}
