package rebuildlog

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// Tables have these bytes, so they must stay readable.
func TestStoredProperties(t *testing.T) {
	golden := Properties{
		"sluice.retention1":         `{"ms":9}`,
		"sluice.retention1.refused": `{"ms":5,"column":"at"}`,
		"sluice.rebuild1.order":     `{"accepted":{"retention":{"ms":5,"column":"at"},"missing_rows":2}}`,
		"sluice.rebuild1.receipt": `{"rows":{"before":3,"after":1,"copied":1,"from_bronze":0,"added":0,"filtered":0,"repeated_key":0,` +
			`"expired":0,"only_in_bronze":0,"new_retention":0,"missing_files":2}}`,
	}

	old, next := Retention{Ms: 9}, Retention{Ms: 5, Column: "at"}
	order := Order{Accepted: Losses{Retention: next, MissingRows: 2}}
	receipt := apitypes.RebuildReceipt{Rows: apitypes.RebuildAccount{Before: 3, After: 1, Copied: 1, MissingFiles: 2}}

	written := Properties{}
	written.SetRetention(old)
	written.RefuseRetention(next)
	written.SetOrder(order)
	written.SetReceipt(receipt)
	if !maps.Equal(written, golden) {
		t.Errorf("the properties are written as %v", written)
	}

	recorded, _ := golden.Retention()
	got := []any{recorded, golden.RefusesRetention(next), golden.Order(), apitypes.RebuildReceiptIn(golden)}
	if !reflect.DeepEqual(got, []any{old, true, order, &receipt}) {
		t.Errorf("the properties are read as %+v", got)
	}
}

func TestStoredDeferredChanges(t *testing.T) {
	golden := Properties{"sluice.rebuild1.deferred": `{"a":{"before":"1","after":null},"b":{"before":null,"after":"3"}}`}
	changes, written := Changes{}, Properties{}
	changes.Add(map[string]string{"a": "1"}, apitypes.ConfigPatch{"a": nil, "b": new("2")})
	changes.Add(map[string]string{"b": "2"}, apitypes.ConfigPatch{"b": new("3")})

	written.SetDeferred(changes)
	if !maps.Equal(written, golden) || !reflect.DeepEqual(golden.Deferred(), changes) {
		t.Errorf("the changes are written as %v, and read as %v", written, golden.Deferred())
	}
}

func TestTypesOfTheOrderAreRefused(t *testing.T) {
	p := Properties{"sluice.rebuild1.order": `{"types":"n:long"}`}
	p.RefuseTypes("n:long")
	p.RefuseTypes("n:int")
	if got := p["sluice.rebuild1.refused-types"]; got != "n:long" {
		t.Errorf("the refused types are %q", got)
	}
}

func TestOnlyTheFilterOfTheOrderIsRefused(t *testing.T) {
	for configured, want := range map[string]string{"after.ok": "after.ok", "after.other": "", "": ""} {
		p := Properties{"sluice.rebuild1.order": `{"filter":"after.ok"}`}
		p.RefuseFilter(configured)
		if got := p["sluice.rebuild1.refused-filter"]; got != want {
			t.Errorf("with the filter %q, the refused one is %q, want %q", configured, got, want)
		}
	}
}

func TestStoredUndo(t *testing.T) {
	golden := Properties{
		"sluice.rebuild1.origin": `{"version":7,"offsets":{"t":{"1":5}},"history_dropped":"h","revert":{"a":null,"b":"x"},"config":"c",` +
			`"requested_ms":1,"rebuilt_ms":2}`,
		"sluice.rebuild1.undo": `{"config":"d","requested_ms":3,"restored":9,"from":{"t":{"1":5}},"until":{"t":{"1":8}}}`,
	}

	written := Properties{}
	written.SetOrigin(golden.Origin())
	written.SetUndo(golden.Undo())
	written.WithdrawUndo()
	if !maps.Equal(written, golden) {
		t.Errorf("the properties are written back as %v", written)
	}
}

func TestConsentCoversOnlyWhatWasKnown(t *testing.T) {
	byAt, bySignup := Retention{Ms: 5, Column: "at"}, Retention{Ms: 5, Column: "signup"}
	for name, c := range map[string]struct {
		accepted Losses
		account  apitypes.RebuildAccount
		want     bool
	}{
		"named reasons need none": {Losses{}, apitypes.RebuildAccount{Filtered: 1, RepeatedKey: 1, Expired: 1, OnlyInBronze: 1}, true},
		"no consent":              {Losses{}, apitypes.RebuildAccount{NewRetention: 1}, false},
		"the same losses":         {Losses{byAt, 2}, apitypes.RebuildAccount{NewRetention: 7, MissingFiles: 2}, true},
		"another file":            {Losses{byAt, 2}, apitypes.RebuildAccount{MissingFiles: 3}, false},
		"another retention":       {Losses{bySignup, 0}, apitypes.RebuildAccount{NewRetention: 1}, false},
	} {
		if got := c.accepted.Cover(c.account, byAt); got != c.want {
			t.Errorf("%s: Cover is %t", name, got)
		}
	}
}

func TestOnlyARetentionThatMayDeleteMoreIsRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		had, next Retention
		want      bool
	}{
		{Retention{}, Retention{5, ""}, true},
		{Retention{5, "at"}, Retention{}, false},
		{Retention{5, "at"}, Retention{4, "at"}, true},
		{Retention{5, "at"}, Retention{5, "AT"}, false},
		{Retention{5, "at"}, Retention{6, "at"}, false},
		{Retention{5, "at"}, Retention{6, ""}, true},
	} {
		p := Properties{}
		p.RefuseRetention(c.next)
		if len(p) > 0 {
			t.Errorf("a table without a recorded retention refuses %s", c.next)
		}

		p.SetRetention(c.had)
		p.RefuseRetention(c.next)
		if p.RefusesRetention(c.next) != c.want || p.HasRetention(c.had) == c.want || p.RefusesRetention(Retention{c.next.Ms, "other"}) {
			t.Errorf("from %s to %s: %v, want a refusal: %t", c.had, c.next, p, c.want)
		}

		p.SetRetention(c.next)
		if !p.HasRetention(c.next) || p.HasRetention(c.had) {
			t.Errorf("after accepting %s: %v", c.next, p)
		}
	}
}

func TestTheEarlierLimitEndsAnUndo(t *testing.T) {
	t.Parallel()
	origin := Origin{RequestedMs: time.Hour.Milliseconds(), RebuiltMs: 3 * time.Hour.Milliseconds()}
	for limit, want := range map[delta.VersionLimit]time.Duration{
		{MaxAge: 9 * time.Hour, MinAge: time.Hour}: 10 * time.Hour,
		{MaxAge: time.Minute, MinAge: time.Hour}:   2 * time.Hour,
		{Max: 1, MaxAge: 9 * time.Hour}:            3*time.Hour + UndoPeriod,
		{Max: 1, MaxAge: 3 * time.Hour}:            4 * time.Hour,
	} {
		if got := origin.KeptUntil(limit).Sub(time.UnixMilli(0)); got != want {
			t.Errorf("%+v keeps the origin until %v, want %v", limit, got, want)
		}
	}
}

func TestWhatWaitsForARequestedOrRecentRebuild(t *testing.T) {
	t.Parallel()
	start := time.Unix(9000, 0)
	order := Order{Origin: &Origin{Config: "new"}, StoredMs: start.UnixMilli()}
	for name, c := range map[string]struct {
		order          Order
		digest         string
		after          time.Duration
		awaits, spares bool
	}{
		"the old configuration":          {order, "old", configTimeout - 1, true, true},
		"the new configuration":          {order, "new", 0, false, true},
		"an abandoned request":           {order, "old", configTimeout, false, true},
		"a request after an old rebuild": {order, "new", UndoPeriod, false, true},
		"a recent rebuild":               {Order{}, "old", UndoPeriod - 1, false, true},
		"an old rebuild":                 {Order{}, "old", UndoPeriod, false, false},
	} {
		p, now := Properties{}, start.Add(c.after)
		p.SetOrigin(&Origin{RebuiltMs: start.UnixMilli()})
		p.SetOrder(c.order)
		if awaits, spares := c.order.AwaitsConfig(c.digest, now), p.SparesVersions(now); awaits != c.awaits || spares != c.spares {
			t.Errorf("%s: AwaitsConfig is %t, and SparesVersions %t", name, awaits, spares)
		}
	}
}

func TestADeferredChangeIsInForceWhileTheConnectorHasItsValue(t *testing.T) {
	t.Parallel()

	changes := Changes{}
	changes.Add(map[string]string{"set": "1", "removed": "2"},
		apitypes.ConfigPatch{"set": new("3"), "removed": nil, "changed since": new("4"), "set since": nil, "removed since": new("")})

	inForce := changes.InForce(map[string]string{"set": "3", "changed since": "5", "set since": "6"})
	expect.Equal(t, inForce.Revert(), apitypes.ConfigPatch{"set": new("1"), "removed": new("2")})
}

func TestWhatHasEndedLeavesNoProperty(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		end  func(Properties)
		left string
	}{
		"the order":            {func(p Properties) { p.SetOrder(Order{}) }, "[deferred origin receipt undo]"},
		"the deferred changes": {func(p Properties) { p.SetDeferred(nil) }, "[order origin receipt undo]"},
		"a requested undo":     {Properties.WithdrawUndo, "[deferred order origin receipt]"},
		"all rebuilds":         {Properties.ForgetRebuilds, "[undo]"},
	} {
		p := Properties{}
		p.RefuseFilter("")
		p.RefuseTypes("")
		expect.Equal(t, p.Origin() == nil && p.Undo() == nil, true)

		p.SetOrder(Order{Filter: "f"})
		p.SetDeferred(Changes{"a": {}})
		p.SetOrigin(&Origin{})
		p.SetReceipt(apitypes.RebuildReceipt{})
		p.SetUndo(&Undo{})
		c.end(p)
		expect.Equal(t, strings.ReplaceAll(fmt.Sprint(slices.Sorted(maps.Keys(p))), "sluice.rebuild1.", ""), c.left, name)
	}
}

func TestHowARetentionIsWorded(t *testing.T) {
	t.Parallel()

	for hours, want := range map[int]string{
		-1: "unlimited",
		24: "86400000 ms after at",
		48: "2 days after at",
		49: "176400000 ms after at",
	} {
		expect.Prints(t, RetentionOf(&config.Sink{SilverRetention: time.Duration(hours) * time.Hour, SilverRetentionColumn: "at"}), want)
	}
}

func emptyTable(t *testing.T) *delta.Table {
	return expect.Must(delta.Create(t.Context(), mem.New("lake"), "t", delta.CreateOptions{
		Schema:        schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long)}}},
		Configuration: map[string]string{"other": "1"},
	}))
}

func TestEitherTheFenceOrTheReplacementIsCommitted(t *testing.T) {
	t.Parallel()

	for isReplaced, operation := range map[bool]string{false: "DISCARD REPLACEMENT", true: "REPLACE"} {
		table := emptyTable(t)
		replacement := table.NewCommit(table.Cached())
		replacement.Progress(ReplacedApp+"dir", -1, 1)
		replacement.Info(delta.CommitInfo{Operation: "REPLACE"})
		if isReplaced {
			expect.NoError(t, replacement.Do(t.Context()).Err)
		}

		for range 2 {
			expect.Equal(t, expect.Must(Fence(t.Context(), table, "dir")), isReplaced)
		}
		if !isReplaced {
			expect.Equal(t, replacement.Do(t.Context()).Kind, delta.Conflict)
		}

		expect.Equal(t, []bool{IsFenced(table.Cached(), "dir"), IsFenced(table.Cached(), "other")}, []bool{!isReplaced, false})
		expect.Equal(t, expect.Must(table.History(t.Context(), 1))[0].Line().Operation, operation)
	}
}

func TestAnEditCommitsOnlyAChange(t *testing.T) {
	t.Parallel()

	table := emptyTable(t)
	for range 2 {
		expect.NoError(t, Edit(t.Context(), table, func(p Properties) { p["new"] = "2" }))
		expect.Prints(t, []any{table.Cached().Version, Of(table.Cached())["other"], Of(table.Cached())["new"]}, "[1 1 2]")
	}
	expect.Equal(t, expect.Must(table.History(t.Context(), 1))[0].Line().Operation, "SET TBLPROPERTIES")
}
