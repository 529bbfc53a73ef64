package tableio

import (
	"context"
	"errors"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
)

// AddColumn adds a column at the end of a table, unless it has the column. Appends of other writers continue after the
// change.
func (t *Tables) AddColumn(ctx context.Context, table *delta.Table, f schema.Field) (*delta.Snapshot, error) {
	entry := t.entryFor(table.Bucket(), table.Path())
	select {
	case entry.commitLock <- struct{}{}:
		defer func() { <-entry.commitLock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	s, err := table.Snapshot(ctx)
	if err != nil {
		return nil, t.forgetIfReplaced(table, err)
	}
	if s.Schema().Index(f.Name) >= 0 {
		return s, nil
	}

	grown := s.Schema()
	grown.Fields = append(grown.Fields[:len(grown.Fields):len(grown.Fields)], f)
	m := s.Metadata.Clone()
	m.SchemaString = grown.String()
	c := table.NewCommit(s)
	c.SetMetadata(m)
	c.Info(delta.CommitInfo{Operation: "ADD COLUMNS", OperationParameters: map[string]string{"columns": f.Name}})
	out := c.Do(ctx)
	if out.Kind != delta.Committed {
		return nil, Retry(errors.Join(errors.New("add the column "+f.Name), t.forgetIfReplaced(table, out.Err)))
	}
	return out.Snapshot, nil
}
