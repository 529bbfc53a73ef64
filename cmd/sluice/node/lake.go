package node

import (
	"context"
	"errors"

	"sluice.io/sluice/api"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/controlplane"
)

// lakePort gives REST the answers of controlplane.Connectors in the types of package api.
type lakePort struct {
	*controlplane.Connectors
	*controlplane.DeadLetters
	*controlplane.MissingFiles
	names *namedLake
}

var _ api.Lake = lakePort{}

// convertAll applies f to each element of a list.
func convertAll[From, To any](list []From, f func(From) To) (out []To) {
	for _, x := range list {
		out = append(out, f(x))
	}
	return out
}

// Offsets implements api.Lake.
func (l lakePort) Offsets(ctx context.Context, c cluster.Connector) ([]api.Offset, error) {
	list, err := l.Connectors.Offsets(ctx, c)
	return convertAll(list, func(o class.Offset) api.Offset { return api.Offset(o) }), err
}

// Move implements api.Lake.
func (l lakePort) Move(ctx context.Context, c cluster.Connector, to []api.Offset) error {
	err := l.Connectors.Move(ctx, c, convertAll(to, func(o api.Offset) class.Offset { return class.Offset(o) }))
	if back, ok := errors.AsType[*class.BackwardError](err); ok {
		return (*api.BackwardError)(back)
	}
	return err
}

// DropTable implements api.Lake.
func (l lakePort) DropTable(ctx context.Context, r api.DropRequest) (api.Dropped, error) {
	dropped, err := l.Connectors.DropTable(ctx, controlplane.DropRequest(r))
	return api.Dropped(dropped), err
}

// ContinueOffsets implements api.Lake.
func (l lakePort) ContinueOffsets(ctx context.Context, c cluster.Connector) (continued, missing []string, err error) {
	done, err := l.Continue(ctx, c, class.ContinueOptions{})
	return done.Topics, done.Missing, err
}

// Partitions implements api.Lake.
func (l lakePort) Partitions(ctx context.Context, c cluster.Connector) ([]api.Partition, error) {
	list, err := l.Connectors.Partitions(ctx, c)
	return convertAll(list, func(p class.Partition) api.Partition { return api.Partition(p) }), err
}

// SelectTables implements api.Lake.
func (l lakePort) SelectTables(ctx context.Context, filter apitypes.TableFilter) ([]api.Table, error) {
	list, err := l.Connectors.SelectTables(ctx, filter)
	return convertAll(list, func(t controlplane.Table) api.Table { return api.Table(t) }), err
}

// Page implements api.Lake.
func (l lakePort) Page(ctx context.Context, lake, path string) (api.TablePage, error) {
	page, err := l.Connectors.Page(ctx, lake, path)
	return api.TablePage(page), err
}

// CatalogName returns the name for api.TablePage, or "".
func (l lakePort) CatalogName(ctx context.Context, path string) string {
	return l.names.nameOf(ctx, path)
}

func (l lakePort) raiseEpoch(ctx context.Context, c cluster.Connector, table, source string) ([]api.RaisedEpoch, error) {
	list, err := l.RaiseEpoch(ctx, c, table, source)
	return convertAll(list, func(e class.RaisedEpoch) api.RaisedEpoch { return api.RaisedEpoch(e) }), err
}
