package bans

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/tableio"
)

func TestTheCacheNoticesEachKindOfChangeToABan(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		erasure, column string
		after           time.Duration
	}{
		"its time": {"a", "pin", time.Hour},
		"its name": {"b", "pin", 0},
		"its size": {"a", "mail", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			lake, cache := mem.New("lake"), &banCache{}
			expect.NoError(t, banOf("ssn").Save(t.Context(), lake, "t", "a"))
			old := expect.Must(cache.load(t.Context(), lake, "t")).Columns()[0]

			time.Sleep(c.after)
			expect.NoError(t, lake.Delete(t.Context(), old.object))
			expect.NoError(t, banOf(c.column).Save(t.Context(), lake, "t", c.erasure))
			expect.Equal(t, expect.Must(cache.load(t.Context(), lake, "t")).Columns()[0].Names, []string{c.column}, name)
		})
	}
}

func TestOnlyABanThatWasDeletedAfterTheListingIsPassedOver(t *testing.T) {
	t.Parallel()

	p := newPartition(t).erase("a", "ssn").erase("b", "pin")
	p.lake.Fail(storetest.Get, bansFolder("a"), objstore.ErrNotFound)
	all := expect.Must(LoadColumns(t.Context(), p.lake))
	expect.Equal(t, []int{len(all["a"]), len(all["b"])}, []int{0, 1})

	p.lake.Fail(storetest.Get, bansFolder("a"), objstore.ErrPermission)
	_, err := LoadColumns(t.Context(), p.lake)
	expect.Error(t, err, "e-ssn.column.json")
}

func TestAPartlyReadableSelectionIsDamaged(t *testing.T) {
	t.Parallel()

	lake, key := mem.New("lake"), bansFolder("t")+"e.json"
	expect.NoError(t, BanSelection(t.Context(), lake, "t", "e", &scrub.Selection{UntilMs: map[string]int64{"a": 1, "b": 77}}))
	damaged := strings.Replace(string(expect.Must(lake.Get(t.Context(), key))), "77", `"?"`, 1)
	expect.Error(t, New().addStored(key, []byte(damaged)), "is damaged")
}

func TestAnErasureThatHasBannedNothingMayStillHaveRemovedRecords(t *testing.T) {
	t.Parallel()

	lake := mem.New("lake")
	expect.Equal(t, expect.Must(MayBeErased(t.Context(), lake, "t", "")), false)
	expect.NoError(t, New().Save(t.Context(), lake, "t", "e"))
	expect.Equal(t, expect.Must(MayBeErased(t.Context(), lake, "t", "")), true)
}

func TestARecordIsNotJudgedWhileItsDecoderIsUnavailable(t *testing.T) {
	t.Parallel()

	p, b, rec := newPartition(t), New(), event("c", "users", 1, "ssn")
	b.BanEvent(Fingerprint(rec, nil))
	expect.NoError(t, b.Save(t.Context(), p.lake, "t", "e"))

	p.start("").guard.decode = func(*connectors.Record) ([]connectors.Change, error) { return nil, errors.New("the registry is down") }
	expect.Equal(t, p.guard.isBanned(rec), false)
}

func TestAWriterWithoutASinkStopsAtAnExcludedKey(t *testing.T) {
	t.Parallel()

	rec := event("c", "users", 1, "ssn")
	rec.Key = []byte(`{"ssn":"<key>"}`)
	_, err := newPartition(t).start("bronze.columns.exclude=ssn", func(o *Options) { o.Sink = nil }).admit(rec)
	expect.Error(t, err, "contains a column of bronze.columns.exclude")
}

func TestAnApprovedColumnStaysApprovedThroughLaterMigrations(t *testing.T) {
	t.Parallel()

	p := newPartition(t).erase("t", "ssn").start("")
	p.want(fromOwnSource(event("c", "users", 200, "mail tax pin")), "<mail><pin>")
	p.start("columns.approved=t.tax")

	p.start("").want(event("c", "users", 300, "mail ssn pin"), "<mail><pin>")
	p.want(event("c", "users", 400, "mail tax pin"), "<mail><tax><pin>")
}

func TestAFailedWriteOfADecisionOrAnHeirLetsNoRecordPass(t *testing.T) {
	t.Parallel()

	p, renamed := newPartition(t).erase("t", "ssn").start(""), fromOwnSource(event("c", "users", 200, "mail tax pin"))
	p.lake.Fail(storetest.Write, "", objstore.ErrPermission)
	_, err := p.admit(renamed)
	expect.Equal(t, errors.Is(err, objstore.ErrPermission) && tableio.Transient(err), true, err)

	p.lake.Unhook()
	p.want(renamed, "<mail><pin>")

	approving := newPartition(t).start("columns.approved=t.tax").guard.topic.opts
	approving.Bucket = p.lake.Fail(storetest.Write, "", objstore.ErrPermission)
	_, err = NewTopic(approving).NewGuard(t.Context(), nil)
	expect.Equal(t, errors.Is(err, objstore.ErrPermission), true, err)
}

func TestEachRemainderOfAnExtendedErasureHasAStandingNotice(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string]int{"": 2, "cdc.format=append bronze.enabled=false": 0} {
		p := newPartition(t).start(settings)
		columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long)}}}
		for _, table := range []string{"bronze/t", "silver/t"} {
			expect.Must(delta.Create(t.Context(), p.lake, table, delta.CreateOptions{Schema: columns}))
		}

		expect.NoError(t, reportStored(t.Context(), &p.guard.topic.opts, users, []string{"ssn", "pin"}))
		expect.Equal(t, len(p.notices.All()), want, settings)
		for _, n := range p.notices.All() {
			expect.Equal(t, n.Standing, true, n)
		}
	}
}
