package sink

import (
	"testing"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/lakenames"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
)

func TestOnlyAnErasureOfAnotherConnectorAllowsAnUndo(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		receipt, historyDropped string
		isRefused               bool
	}{
		{`{"connector":"c2"}`, "", false},
		{`{"connector":"c2"}`, "other", true},
		{`{"connector":"c"}`, "", true},
		{`damaged`, "", true},
	} {
		ctx, lake := t.Context(), mem.New("lake")
		table, err := delta.Create(ctx, lake, "t", bronze.TableOptions("t"))
		if err != nil {
			t.Fatal(err)
		}

		for _, folder := range []string{lakenames.ErasuresDue, lakenames.ErasureReceipts} {
			if err := lake.Put(ctx, folder+"e", []byte(c.receipt)); err != nil {
				t.Fatal(err)
			}
		}

		reversal := Reversal{Table: table.Cached(), Config: appendingSink(t, ""), Topics: []string{"t"}}
		err = reversal.checkErasures(ctx, &rebuildlog.Origin{HistoryDropped: c.historyDropped})
		if IsRefusal(err) != c.isRefused || (err != nil) != c.isRefused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
