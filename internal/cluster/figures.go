package cluster

// LagUnmeasured is the lag of a task for which records may be waiting, but cannot be counted. The lag of its connector is then unknown too.
const LagUnmeasured = -2

// TaskFigures are the measurements that the node of a task has. They are requested on demand and are not part of the
// replicated state.
type TaskFigures struct {
	ID TaskID
	// Records that were appended to bronze (for a partition task: of its topic, on its node) or merged, since the node has had the task.
	Records int64
	// Expired counts those of the merged records that were left out, because they were already older than silver.retention.ms.
	Expired int64
	// Filtered counts the events of a topic that a filter has dropped on the node. The first of its partition tasks there reports them.
	Filtered int64
	// DeadLetters of the present run, and the most frequent Reason of them.
	DeadLetters int64
	Reason      string
	// Lag is the number of offsets in Kafka that the task's table does not show yet, or negative if this node does not know.
	Lag int64
	// Rows is the number of rows in the task's table, or -1 if there is no table yet.
	Rows int64
	// P50Ms and P99Ms are the times in milliseconds that records of the last minute took from Kafka to a commit of the
	// table; 0: there were none.
	P50Ms, P99Ms int64
	// LastCommitMs is the time of the last commit in milliseconds since 1970, or 0.
	LastCommitMs int64
	// WritesADay is the number of write requests to the lake's store, and DollarsADay the price of all requests and of
	// keeping old deletion vectors, both extrapolated to a day. They cover all tasks of the connector on the node, and are
	// reported with the first of them.
	WritesADay  int64
	DollarsADay float64
	// BurstADay is the part of WritesADay that will not last, and CostLimit the connector's commit.cost.limit, or 0 if none applies.
	BurstADay, CostLimit int64
	// Pace has sentences about how often the whole connector commits to object storage and why, on separate lines.
	Pace string
	// CatalogDelayMs is how long the connector's commits take to reach an Iceberg catalog, or 0 if that is not known.
	CatalogDelayMs int64
}
