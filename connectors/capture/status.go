package capture

// Status is what a running source says about itself.
type Status struct {
	// Phase is "starting", "copying", "streaming" or "finished". The log is also read while tables are copied.
	Phase string `json:"phase"`
	// Position is the stored position, as the database prints it.
	Position string `json:"position,omitempty"`
	// LagMs is the age of the last change when it was sent, or 0 if the source has reached the end of the log.
	LagMs int64 `json:"lag_ms"`
	// BehindBytes is the size of the log after Position. RetainedBytes is what the server keeps only for this source.
	BehindBytes   int64 `json:"behind_bytes"`
	RetainedBytes int64 `json:"retained_bytes"`
	// Events counts the changes and copied rows since the task started.
	Events int64 `json:"events"`
	// Waiting is what the source waits for, such as a session that blocks a cut, or why its last attempt has failed.
	Waiting string `json:"waiting,omitempty"`
	// HeldBy is set while a direct source waits for a sink.
	HeldBy *Holdup `json:"held_by,omitempty"`
	// LastGap describes the last time that the log was lost.
	LastGap string        `json:"last_gap,omitempty"`
	Tables  []TableStatus `json:"tables"`
}

// Holdup names the bronze table that a direct source waits for. It is empty if no sink reads the source.
type Holdup struct {
	Sink  string `json:"sink,omitempty"`
	Topic string `json:"topic,omitempty"`
}

// Cause returns why the source waits.
func (h *Holdup) Cause() string {
	if h.Sink == "" {
		return "no sink reads its topics"
	}
	return "sink " + h.Sink + " is not storing the changes of table " + h.Topic
}

// TableStatus is the part of a Status for one table.
type TableStatus struct {
	// Name is SCHEMA.TABLE.
	Name  string `json:"name"`
	Topic string `json:"topic,omitempty"`
	// State is "waiting" or "copying" before the copy is complete, and then "streaming". It is "stale" if rows have changed without
	// events and no copy follows, "skipped" if the table cannot be captured, and "gone" if it was dropped, renamed or deselected.
	State string `json:"state"`
	// Rows counts the rows of the last copy so far.
	Rows          int64 `json:"rows"`
	EstimatedRows int64 `json:"estimated_rows"`
	// Reason says why the table is copied, stale or skipped.
	Reason string `json:"reason,omitempty"`
	// PendingRepair says why rows may have changed without events, until the source has sent the differences.
	PendingRepair string `json:"pending_repair,omitempty"`
	// RepairBacksOff means that its cause is a fault which tends to recur, so that repairs in a row wait longer each time.
	RepairBacksOff bool `json:"-"`
	// RepairIsPrecaution means that the table has probably not changed, so other repairs go first.
	RepairIsPrecaution bool `json:"-"`
	// Verification is nil if the table was never compared with silver, and no comparison is scheduled.
	Verification *Verification `json:"verification,omitempty"`
}

// Verdict is the outcome of comparing a table with its silver table.
type Verdict struct {
	// Table is SCHEMA.TABLE, and Path the silver table in its lake.
	Table string `json:"table"`
	Path  string `json:"path,omitempty"`
	// Error says why the two could not be compared.
	Error string `json:"error,omitempty"`
	// Version is that of the silver table which was compared, or -1 if it is missing. Rows is the number of rows in the database.
	Version int64 `json:"version"`
	Rows    int64 `json:"rows"`
	// Missing counts the rows that silver lacks, Extra those that only silver has, and Different those with other values. If Partial
	// is set, so many differ that only some were counted.
	Missing   int64 `json:"missing"`
	Extra     int64 `json:"extra"`
	Different int64 `json:"different"`
	Partial   bool  `json:"partial,omitempty"`
	// Unfit counts the rows of the database that have a value which silver cannot store exactly in its column, so that it is rescued or
	// was changed by the source. Each is also counted as missing or different. UnfitColumns names the columns of these values.
	Unfit        int64    `json:"unfit,omitempty"`
	UnfitColumns []string `json:"unfit_columns,omitempty"`
	// OnlyUnfit means that nothing else differs, so that a copy would change nothing.
	OnlyUnfit bool `json:"only_unfit,omitempty"`
	// MissingColumns names the columns of the database that silver does not have, although the sink does not leave them out.
	MissingColumns []string `json:"missing_columns,omitempty"`
	// GeneratedColumns names the generated columns that are left out of the lake, and so were not compared.
	GeneratedColumns []string `json:"generated_columns,omitempty"`
	// SharedKeys means that rows of the database are equal in the columns by which silver identifies rows. No snapshot mends that.
	SharedKeys bool `json:"shared_keys,omitempty"`
	// MayBeErased means that rows are missing from a table in which rows were erased. A snapshot would bring such rows back.
	MayBeErased bool `json:"may_be_erased,omitempty"`
	// The next fields are only set behind Debezium. Undecided counts the rows that changed during every attempt to compare them.
	Undecided int64 `json:"undecided,omitempty"`
	// Unconfirmed means that nothing shows whether Debezium has sent all changes, so the differences may be its lag.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// SkippedColumns names the columns whose values were not compared, because Debezium changes or encodes them in its own way.
	SkippedColumns []string `json:"skipped_columns,omitempty"`
	// UnsentColumns names those of them that silver does not have, and that are no difference, since Debezium or the sink may omit them.
	UnsentColumns []string `json:"unsent_columns,omitempty"`
	// Outdated describes the columns and keys that silver still has in an earlier form, such as "column note was dropped".
	Outdated []string `json:"outdated,omitempty"`
	// Repair is the command that makes the tables equal.
	Repair string `json:"repair,omitempty"`
	// Keys names the first of these rows.
	Keys []Difference `json:"keys,omitempty"`
}

// Equal reports whether the tables were compared and are equal.
func (v *Verdict) Equal() bool {
	return v.Error == "" && v.Missing+v.Extra+v.Different == 0 && len(v.MissingColumns) == 0
}

// Difference is a row that is not the same in silver.
type Difference struct {
	// Kind is "missing", "extra" or "different".
	Kind string `json:"kind"`
	// Key has the columns of the key with their values, or all columns in a table without a key.
	Key string `json:"key"`
	// Columns names those that differ.
	Columns []string `json:"columns,omitempty"`
}
