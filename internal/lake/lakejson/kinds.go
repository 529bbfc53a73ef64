package lakejson

import "errors"

// Readers ignore unknown fields, so a Version only rises for a change that they must not ignore.

// Sluice can do without these objects, or makes them again, so a damaged one counts as missing.
var (
	Activity           = Kind{Version: 1, IfNewer: Accept}
	Heartbeat          = Kind{Version: 1, IfNewer: Accept}
	Dismissals         = Kind{Version: 1, Oldest: 1, IfNewer: Ignore}
	Usage              = Kind{Version: 1, Oldest: 1, IfNewer: Ignore, inFormat: true}
	FormerSettings     = Kind{Version: 1, Oldest: 1, IfNewer: Ignore}
	MissedColumn       = Kind{Version: 1, Oldest: 1, IfNewer: Ignore}
	RequestedSnapshot  = Kind{Version: 1, Oldest: 1, IfNewer: Ignore}
	AbandonedMigration = Kind{Version: 1, Oldest: 1, IfNewer: Ignore}
	TableListing       = Kind{Version: 1, Oldest: 1, IfNewer: Ignore}
	DatabaseChecks     = Kind{Version: 1}
)

const restore = "restore it from a backup"

// Without these objects, rows or settings could be lost or return, so an operator decides about a damaged one.
var (
	Adoption      = Kind{Version: 1, IfDamaged: restore, lineFeed: true}
	Copies        = Kind{Version: 1, Oldest: 1, IfDamaged: restore}
	Erasure       = Kind{Version: 2, Oldest: 1, IfDamaged: restore, lineFeed: true}
	FormerTopics  = Kind{Version: 1, Oldest: 1, IfDamaged: restore}
	Forgotten     = Kind{Version: 1, IfNewer: Accept, IfDamaged: "delete it"}
	SweepQuestion = Kind{Version: 1, Oldest: 1, IfDamaged: "delete it"}
	Bans          = Kind{Version: 2, Oldest: 1, IfDamaged: restore + ", since without it erased values could return"}
	Rebuild       = Kind{Version: 1, Oldest: 1, IfDamaged: "delete it, then run sluice table rebuild again"}
	Snapshots     = Kind{Version: 1, IfDamaged: "delete it from the lake, and request unfinished snapshots again"}
	Backup        = Kind{Version: 1, Oldest: 1, IfDamaged: "take a new backup in an empty location, or delete that file to start on this one"}
	Mirror        = Kind{Version: 1, IfDamaged: restore + ", or delete it to continue with the connectors in the mirror's data directory"}

	Cluster  = Kind{Version: 1, Err: errors.New("the cluster's record cannot be read"), IfDamaged: restore + ", or delete it"}
	Defaults = Kind{
		Version:   1,
		IfNewer:   Accept,
		IfDamaged: restore + ", or delete it and set versions.max on the connectors",
		Err:       errors.New("the lake's defaults cannot be read"),
		lineFeed:  true,
	}
	State = Kind{
		Version:   1,
		Oldest:    1,
		IfDamaged: "delete that file, and the connector writes a new state",
		Err:       errors.New("the state cannot be read"),
		inFormat:  true,
	}
	Checkpoint = Kind{
		Version:   1,
		Oldest:    1,
		IfDamaged: "delete it. The source then continues from the previous checkpoint, or copies its tables again",
		Err:       errors.New("the progress cannot be read"),
	}
)
