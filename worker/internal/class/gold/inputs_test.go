package gold

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/gold"
)

func TestAShortNameWithASuggestionIsNotWaitedFor(t *testing.T) {
	lake := mem.New("lake")
	columns := schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}}
	expect.Must(delta.Create(t.Context(), lake, "silver/ferry.public.cargo", delta.CreateOptions{Schema: columns}))

	for table, waits := range map[string]bool{"cargo": false, "silver.ferry.public.carg": true} {
		g := connector{Gold: &config.Gold{Query: "SELECT count(*) AS n FROM " + table}}
		note := strings.Join(g.missing(t.Context(), lake), " ")
		if !strings.Contains(note, "did you mean silver.ferry.public.cargo?") || strings.Contains(note, "waits for it") != waits {
			t.Errorf("for %s, the note is %q", table, note)
		}
	}
}

func TestAShortNameOfAMissingTableIsExplained(t *testing.T) {
	for table, short := range map[string]bool{"cargo": true, "silver.ferry.public.cargo": false} {
		g := connector{Gold: &config.Gold{Query: "SELECT count(*) AS n FROM " + table}}
		note := strings.Join(g.missing(t.Context(), mem.New("lake")), " ")
		status := g.waitReason(fmt.Errorf("%w: %w", gold.ErrWaiting, delta.ErrNotTable))
		if strings.Contains(note, "whole name") != short || strings.Contains(status, "whole name") != short {
			t.Errorf("for %s, the note is %q, and the status %q", table, note, status)
		}
		if strings.Contains(note, "waits for it") == short {
			t.Errorf("for %s, the note is %q, but waiting only helps with a whole name", table, note)
		}
	}
}
