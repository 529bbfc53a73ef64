package cluster

import "time"

// TableWrites is how a node's latest writes to one table have ended: either they were all commits that succeeded, or they all failed.
type TableWrites struct {
	// Table is the URL of the table's directory.
	Table string
	// Problem is the error of the last failed write, or "" if the node commits to the table.
	Problem string
	// First and Last are the times of the first and the last of these writes.
	First, Last time.Time
}
