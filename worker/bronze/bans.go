package bronze

import (
	"sluice.io/sluice/worker/privacy/bans"
)

type (
	// Bans recognize the records of erased rows if they arrive late or again.
	Bans = bans.Bans
	// ColumnBan keeps the values of an erased column out of the records of a topic.
	ColumnBan = bans.ColumnBan
	// Existing has the source tables of each topic.
	Existing = bans.Existing
)
