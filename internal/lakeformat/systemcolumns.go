package lakeformat

// The columns that silver adds to those of the source.
const (
	ColOperation = "_cdc_operation"
	ColTimestamp = "_cdc_timestamp"
	ColEventID   = "_event_id"
	ColSequence  = "_cdc_sequence"
	// ColRescued holds values that did not fit, as a JSON object by column. It is added with the first such value.
	ColRescued = "_rescued_data"
	// ColCarried records, for each value that the row's event omitted, the sequence it was carried over from. It is added with
	// the first event that has unknown values.
	ColCarried = "_cdc_carried"
	// ColSource names a row's source table if that is not the first one seen in its topic. It is added with the first such row.
	ColSource = "_cdc_source"
	// ColDeleted marks deleted rows under silver.delete.mode=soft.
	ColDeleted = "_cdc_deleted"
	// ColStart and ColEnd bound the validity of a version under silver.scd.type=2.
	ColStart, ColEnd = "__START_AT", "__END_AT"
	// ColEndSequence is the sequence of the event that ended a version. Only histories have it.
	ColEndSequence = "_cdc_end_sequence"
	// ColLoadedAt is the time of the merge that wrote a row, under silver.load.time.
	ColLoadedAt = "_cdc_loaded_at"
	// ColKeyHash identifies a row whose key columns differ from the key of its record. It is added with the first such row.
	ColKeyHash = "_cdc_key_hash"
)

// ColShard names the source table of a row in a table of shards (silver.shards). It counts as a column of the source.
const ColShard = "_shard"
