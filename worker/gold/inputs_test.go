package gold

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAShortNameWithASuggestionIsNotWaitedFor(t *testing.T) {
	lake := mem.New("lake")
	columns := schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}}
	expect.Must(delta.Create(t.Context(), lake, "silver/ferry.public.cargo", delta.CreateOptions{Schema: columns}))

	for table, waits := range map[string]bool{"cargo": false, "silver.ferry.public.carg": true} {
		g := connector{Gold: &config.Gold{Query: "SELECT count(*) AS n FROM " + table}}
		note := strings.Join(g.missing(t.Context(), lake, nil), " ")
		if !strings.Contains(note, "did you mean silver.ferry.public.cargo?") || strings.Contains(note, "waits for it") != waits {
			t.Errorf("for %s, the note is %q", table, note)
		}
	}
}

func TestATableInASubfolderIsSuggestedIfTheLakeCannotBeSearched(t *testing.T) {
	lake := mem.New("lake")
	columns := schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}}
	expect.Must(delta.Create(t.Context(), lake, "silver/kinds/click", delta.CreateOptions{Schema: columns}))
	large := storetest.Wrap(lake).Before(storetest.List, func(_ context.Context, r storetest.Request) error {
		if r.Key == "" {
			return context.DeadlineExceeded
		}
		return nil
	})

	g := connector{Gold: &config.Gold{Query: "SELECT count(*) AS n FROM silver.kinds.click"}}
	expect.Contains(t, strings.Join(g.missing(t.Context(), large, nil), " "), `did you mean silver."kinds/click"?`)
}

func TestTheTablesOfConnectorsAreSuggestedWithoutTheLake(t *testing.T) {
	planned := []string{"silver/ferry.public.cargo", "silver/ferry.public.cargo2", "silver/ferry.public.crews"}
	planned = append(planned, "silver/ferry.public.ports", "silver/rail.ports", "silver/rail.ports")
	for table, want := range map[string]string{
		"crews":                     "did you mean silver.ferry.public.crews?",
		"cerws":                     "did you mean silver.ferry.public.crews?",
		"cargo":                     "did you mean silver.ferry.public.cargo?",
		"ports":                     "did you mean silver.ferry.public.ports or silver.rail.ports?",
		"harbours":                  "does not exist yet. A short name",
		"silver.ferry.public.cargo": "so the connector waits for it.",
	} {
		g := connector{Gold: &config.Gold{Query: "SELECT count(*) AS n FROM " + table}}
		expect.Contains(t, strings.Join(g.missing(t.Context(), mem.New("lake"), planned), " "), want, table)
	}
}

func TestAShortNameOfAMissingTableIsExplained(t *testing.T) {
	for table, short := range map[string]bool{"cargo": true, "silver.ferry.public.cargo": false} {
		g := connector{Gold: &config.Gold{Query: "SELECT count(*) AS n FROM " + table}}
		note := strings.Join(g.missing(t.Context(), mem.New("lake"), nil), " ")
		status := g.waitReason(fmt.Errorf("%w: %w", ErrWaiting, delta.ErrNotTable))
		if strings.Contains(note, "whole name") != short || strings.Contains(status, "whole name") != short {
			t.Errorf("for %s, the note is %q, and the status %q", table, note, status)
		}
		if strings.Contains(note, "waits for it") == short {
			t.Errorf("for %s, the note is %q, but waiting only helps with a whole name", table, note)
		}
	}
}
