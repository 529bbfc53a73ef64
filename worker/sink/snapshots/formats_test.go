package snapshots

import (
	"regexp"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle/requested"
)

func TestTheRequestsOfVersion1(t *testing.T) {
	const key = "_sluice/snapshots/lake.json"
	const golden = `{"version":1,"tables":[{"name":"public.a","topic":"t","path":"silver/a","phase":"counting","attempts":2,` +
		`"attempt":{"id":"x","ms":5,"sent":true,"notifications":{"0":3},"records":{"1":9}},"scan":{"started_ms":6,"completed_ms":7,"rows":8},` +
		`"failure":"why","ended_ms":2,"automatic_ms":[4]}]}`

	ctx, lake := t.Context(), mem.New("lake")
	expect.NoError(t, lake.Put(ctx, key, []byte(golden)))
	b := expect.Must(loadRegistry(ctx, lake, "lake"))
	b.in(counting)[0].retry("why")
	expect.NoError(t, b.save(ctx))
	expect.Equal(t, string(expect.Must(lake.Get(ctx, key))), strings.Replace(golden, "counting", "queued", 1))

	for text, want := range map[string]string{`{"version":2}`: "upgrade this node", `{"ver`: "delete it from the lake"} {
		expect.NoError(t, lake.Put(ctx, key, []byte(text)))
		_, err := loadRegistry(ctx, lake, "lake")
		expect.Error(t, err, want)
	}
}

func TestTheOfferOfVersion1(t *testing.T) {
	const key = "silver/a/_sluice/snapshot.json"
	const golden = `{"version":1,"topic":"t","database":"d","table":"a","from":{"0":3},` +
		`"until":{"0":5},"completed_ms":100,"rows":2,"refusal":"why"}`

	ctx, lake := t.Context(), mem.New("lake")
	expect.NoError(t, lake.Put(ctx, key, []byte(golden)))
	s := expect.Must(requested.Offered(ctx, lake, "silver/a"))
	expect.NoError(t, requested.Offer(ctx, lake, "silver/a", s))
	expect.Equal(t, string(expect.Must(lake.Get(ctx, key))), golden)

	expect.Equal(t, s.Supersedes(&connectors.Record{Topic: "t", Offset: 2}), true)
	expect.Equal(t, s.Supersedes(&connectors.Record{Topic: "t", Offset: 3}), false, "its first row")
	expect.Equal(t, s.Supersedes(&connectors.Record{Topic: "t", Partition: 1}), false, "a new partition")
	expect.Equal(t, s.Supersedes(&connectors.Record{Topic: "u"}), false, "another topic")
	expect.Equal(t, s.Supersedes(&connectors.Record{Topic: "t", TimestampMs: 101}), false, "offsets that start again")
}

func TestAPatternMatchesOnlyItsTable(t *testing.T) {
	names := []string{"public.a", "public_a", "public.a,b", `public.a\E.*`, "public.(a)"}
	for _, name := range names {
		expect.Equal(t, strings.Contains(patternOf(name), ","), false, name)
		for _, other := range names {
			expect.Equal(t, regexp.MustCompile("^"+patternOf(name)+"$").MatchString(other), other == name, name, other)
		}
	}
}

func TestOnlyTheConnectorsOwnSnapshotsCount(t *testing.T) {
	const own = `{"aggregate_type":"Initial Snapshot","type":"STARTED","additional_data":{"connector_name":"shop"},"timestamp":1}`
	for _, text := range []string{own, strings.Replace(own, "shop", "crm", 1), strings.Replace(own, "Initial", "Incremental", 1), "{", ""} {
		_, ok := parseNotification([]byte(text), "shop")
		expect.Equal(t, ok, text == own, text)
	}
}
