package source

import (
	"context"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/source/rowdiff"
)

// openScan prepares to read the whole table, without the values of excluded columns.
func (v *verification) openScan(ctx context.Context, cut capture.Cut) (capture.Scan, error) {
	scan, err := timed(ctx, func(ctx context.Context) (capture.Scan, error) { return cut.Scan(ctx, 0, v.id, "") })
	if err != nil {
		return nil, err
	}
	v.generated = scan.Table().Generated
	return v.ancestry.screenScan(scan)
}

// databaseRows passes on the rows of the cut as silver would store them.
func (v *verification) databaseRows(ctx context.Context, cut capture.Cut, view *silver.View, each func(rowdiff.Row)) error {
	scan, err := v.openScan(ctx, cut)
	if err != nil {
		return err
	}

	return v.newConverter(cut, view).ConvertAll(ctx, scan, each)
}

func (v *verification) newConverter(cut capture.Cut, view *silver.View) *rowdiff.Converter {
	return v.table().NewConverter(capture.NewEncoder(v.Options, v.dialect, 1), v.Decoder, cut, view)
}

// table returns the silver table that is compared.
func (v *verification) table() rowdiff.Table {
	return rowdiff.Table{Sink: v.Sink, Lake: v.Lake, Topic: v.topic, Path: v.path}
}
