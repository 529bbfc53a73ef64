package events

import (
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

func decoderOf(model string, reporter notice.Reporter) *Decoder {
	return expect.Must(New(cdc.Options{Config: map[string]string{ModelKey: model}, Notices: reporter}))
}

func TestTheRepairOfAnUnknownEventTypeEndsOnlyItsNotice(t *testing.T) {
	t.Parallel()

	var reporter notice.List
	d := decoderOf("customer: {events: {Registered: }}", &reporter)
	decodeType := func(name string) {
		e := customer(1)
		e.Type, e.CreatedAt = name, time.Unix(7, 0)
		expect.Equal(t, expect.Must(d.Decode(nil, new(record(t, 1, e))))[0].SourceTsNs, 7e9)
	}

	decodeType("Moved")
	got := reporter.All()[0]
	expect.Equal(t, got.Key, notice.Key{Kind: "event-type-unknown", Table: "events.crm", Subject: "customer/Moved"})
	expect.Equal(t, got.Standing, true)
	expect.Contains(t, got.Text, "events Moved of customer")

	for i := range maxUnknown {
		decodeType(fmt.Sprint("Other", i))
	}
	expect.Equal(t, len(reporter.All()), maxUnknown)

	decoderOf(got.Repair, &reporter)
	expect.Equal(t, len(reporter.All()), maxUnknown-1)
}

func TestTheNoticeAboutPersonalDataListsEachLeak(t *testing.T) {
	t.Parallel()

	var reporter notice.List
	decoderOf(`customer: {personal: [name], events: {A: {set: "{'n': data.name}"}, B: {set: "{'n': data.alias}"}, `+
		`C: {set: "{'n': data.nickname}"}}}`, &reporter)

	got := reporter.All()[0]
	expect.Equal(t, got.EndsWithConfig, true)
	expect.Contains(t, got.Repair, "alias")
	expect.Contains(t, got.Repair, "nickname")
}

func TestAGapHasANoticeUntilItsReadModelChanges(t *testing.T) {
	t.Parallel()

	const model = `customer: {events: {CustomerCreated: {set: "{'age': %s}"}}, ` +
		`views: {tags: {key: [tag], events: {CustomerCreated: {each: "data.tags.map(t, t)", set: "{'tag': item}"}}}}}`
	var reporter notice.List
	expect.Must(decoderOf(fmt.Sprintf(model, "int(data.name)"), &reporter).Decode(nil, new(record(t, 7, customer(1)))))

	decoderOf(fmt.Sprintf(model, "int(data.name)"), &reporter) // a restart
	expect.Equal(t, len(reporter.All()), 2)
	expect.Equal(t, reporter.All()[0].Kind, "event-value-missing")
	expect.Contains(t, reporter.All()[0].Text, "column age, because `int(data.name)`")
	expect.Contains(t, reporter.All()[0].Text, "CustomerCreated, such as the one at offset 7")

	decoderOf(fmt.Sprintf(model, "0"), &reporter)
	expect.Equal(t, len(reporter.All()), 1)
	expect.Contains(t, reporter.All()[0].Text, "tags is missing rows, because `data.tags.map(t, t)`")
}
