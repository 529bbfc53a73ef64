package dbcheck

import (
	"context"
	"time"

	"sluice.io/sluice/connectors/capture"
	silverrecord "sluice.io/sluice/worker/silver/table/record"
	"sluice.io/sluice/worker/source/rowdiff"
)

// opaqueDoubt stands after a migration that may have changed the values of opaque columns. These are then compared too, until they are
// equal or Debezium has sent all rows again. At worst, its own encoding thus causes one needless snapshot.
type opaqueDoubt struct {
	AlteredMs int64 `json:"altered_ms"`
	// Ends has the offset after the newest row that silver had in the first comparison, by partition. It is nil before that.
	Ends map[int32]int64 `json:"ends,omitempty"`
}

// reviewOpaque returns a doubt with its Ends, or the zero value if silver has no row left to which it applies.
func (c *comparison) reviewOpaque(ctx context.Context, d opaqueDoubt) (opaqueDoubt, error) {
	if d.AlteredMs == 0 {
		return d, nil
	}

	p, err := c.newPass(ctx, false)
	if err != nil {
		return d, err
	}
	if p.view == nil {
		return opaqueDoubt{}, nil
	}

	ends := map[int32]int64{}
	hasOlderRow := false
	err = c.table.silver.Rows(ctx, p.view, func(row rowdiff.Row) {
		_, partition, offset, _ := silverrecord.ParseEventID(row.EventID)
		ends[partition] = max(ends[partition], offset+1)
		hasOlderRow = hasOlderRow || d.Ends == nil || offset < d.Ends[partition]
	})

	if !hasOlderRow {
		return opaqueDoubt{}, err
	}
	if d.Ends == nil {
		d.Ends = ends
	}
	return d, err
}

// nullTrial finds out whether Debezium sends NULL, or nothing, for values of a table's opaque columns. No snapshot corrects that.
type nullTrial struct {
	// Doubt begins when the table differs, and applies to the rows that Debezium has not sent again since.
	Doubt opaqueDoubt `json:"doubt,omitzero"`
	// IsFutile means that only such NULLs differed after it had sent all rows again. They are then no difference.
	IsFutile bool `json:"futile,omitempty"`
}

// runTrial is like run, and also advances a trial.
func (c *comparison) runTrial(ctx context.Context, trial *nullTrial) (capture.Verdict, error) {
	c.ignoresNulls = trial.IsFutile
	if trial.IsFutile || len(c.table.Opaque) == 0 {
		return c.run(ctx)
	}

	remaining, err := c.reviewOpaque(ctx, trial.Doubt)
	if err != nil {
		return capture.Verdict{}, err
	}
	verdict, err := c.run(ctx)
	if err != nil {
		return verdict, err
	}

	switch {
	case verdict.Equal():
		*trial = nullTrial{}
	case trial.Doubt.Ends == nil:
		trial.Doubt = opaqueDoubt{AlteredMs: time.Now().UnixMilli(), Ends: c.ends}
	case remaining.AlteredMs == 0:
		c.ignoresNulls = true
		verdict, err = c.run(ctx)
		trial.IsFutile = verdict.Equal()
	}

	return verdict, err
}
