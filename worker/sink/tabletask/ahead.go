package tabletask

import (
	"context"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/progress"
)

// One of many tables is ahead of its task after a rewind or a crash. It skips the versions that it has merged, but a backlog has no
// versions, so there it skips records by their offsets.

// dropMergedRecords removes the records that the table has passed from the batches of backlogs. The batches stay, for their progress.
func (table *silverTable) dropMergedRecords(ctx context.Context, batches []silver.Batch) ([]silver.Batch, error) {
	if table.run.router.singleTable() != nil { // its progress is the task's
		return batches, nil
	}

	for _, input := range table.run.inputs {
		for i, b := range batches {
			if b.Pack.Len() == 0 || !isRowsKey(b.ProgressKey, input.path) { // A retry of dead letters must get through.
				continue
			}
			known, err := table.knownIn(ctx, input, b.ProgressKey)
			if err != nil {
				return nil, err
			}
			batches[i].Pack = b.Pack.Filter(func(c *connectors.Change) bool { return !known(c.Record) })
		}
	}

	return batches, nil
}

// knownRecords are the records that a table had passed when it first got rows of a backlog.
type knownRecords struct {
	backlog string // the progress key of its rows
	has     func(*connectors.Record) bool
}

// knownIn returns the function that recognizes those records. backlog is the progress key of a backlog of the input.
func (table *silverTable) knownIn(ctx context.Context, input *bronzeInput, backlog string) (func(*connectors.Record) bool, error) {
	m := table.merger
	if known := m.known[input.path]; known.backlog == backlog {
		return known.has, nil
	}

	newest := input.table.Cached()
	cursor := table.run.storedCursor(input.path, newest, func(progressKey string) int64 {
		if passed, ok := progress.PassedKey(progressKey); ok {
			return m.Progress(passed)
		}
		return -1
	})

	has, err := cursor.Known(ctx, newest, m.Progress(input.path))
	if err != nil {
		return nil, err
	}
	m.known[input.path] = knownRecords{backlog, has}
	return has, nil
}

// shareOffsets adds the merged offsets among the batches of a step to the parts of the tables, which then know what they have passed even
// if its version expires. A table gets them with its changes, and at the end of a backlog, whose last step may have none for it.
func (r *pathRouter) shareOffsets(batches []silver.Batch, parts map[string][]silver.Batch) {
	offsets := map[string][]silver.Batch{} // by bronze table
	for _, b := range batches {
		if passed, ok := progress.PassedKey(b.ProgressKey); ok {
			path := bronzeOf(b.ProgressKey)
			offsets[path] = append(offsets[path], silver.Batch{ProgressKey: passed, Version: b.Version, Lag: b.Lag})
		}
	}

	inputs := map[string][]string{} // by silver table
	for path, part := range parts {
		inputs[path] = bronzePathsOf(part)
	}

	for table := range r.run.tables.opened() {
		for _, bronzePath := range table.bronzePaths {
			if table.merger.hasTable && r.endsBacklog(batches, bronzePath) && !slices.Contains(inputs[table.path], bronzePath) {
				inputs[table.path] = append(inputs[table.path], bronzePath)
			}
		}
	}

	for path := range inputs {
		for _, bronzePath := range inputs[path] {
			parts[path] = append(parts[path], offsets[bronzePath]...)
		}
	}
}

// endsBacklog reports whether some batches are the last of a backlog of a bronze table.
func (r *pathRouter) endsBacklog(batches []silver.Batch, path string) bool {
	upto := r.progress(filesKey(path))
	return slices.ContainsFunc(batches, func(b silver.Batch) bool { return b.ProgressKey == path && b.Version == upto })
}
