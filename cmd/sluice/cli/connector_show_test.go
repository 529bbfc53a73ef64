package cli

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheListExplainsTheHealthUnlessATaskOrANoticeDoes(t *testing.T) {
	t.Parallel()

	attention := health{Health: "attention", Why: "reason"}
	for o, want := range map[overview]string{
		{health: attention}: ": reason",
		{Health: "ok", Trouble: "trace", Harmless: true}:      "!trace",
		{health: attention, Trouble: "trace"}:                 ": trace",
		{health: attention, Trouble: "trace", Harmless: true}: ": reason",
		{Health: "attention", Why: "reason", Notices: 1}:      "!reason",
		{Health: "stalled", Why: "reason", Notices: 1}:        ": reason",
	} {
		wantParts(t, strings.Join(listLines([]overview{o}, 100), " "), want)
	}
}

func TestAStatusGivesTheReasonForItsHealthOnce(t *testing.T) {
	t.Parallel()

	const running, failed = `"connector":{"state":"RUNNING"},`, `"health":"failed"`
	const tasks = `,"tasks":[{"state":"FAILED"},{"state":"RUNNING"}]`

	for members, want := range map[string]string{
		`"health":"attention"`:                  "attention (why)",
		`"health":"attention","notices":1`:      "attention",
		failed + `,"notices":1`:                 "failed (why)",
		failed + `,"connector":{"trace":"why"}`: "failed",
		failed + tasks:                          "failed (why)",
		running + failed + tasks:                "failed",
		running + `"health":"stalled"` + tasks:  "stalled (why)",
	} {
		var st connectorStatus
		expect.NoError(t, json.Unmarshal([]byte(`{"health_reason":"why",`+members+"}"), &st))
		expect.Equal(t, healthText(st), want, members)
	}
}

func TestInformationDoesNotCrowdAProblemOutOfAStatus(t *testing.T) {
	t.Parallel()

	notices := append(slices.Repeat([]apitypes.Notice{{Information: true}}, maxStatusNotices), apitypes.Notice{Text: "urgent"})
	n := newScriptedNode(script{"GET /sluice/v1/connectors/shop/notices": {notices}})
	lines := expect.Must(statusNotices(t.Context(), n.client(), "shop", 100))
	wantParts(t, strings.Join(lines, " "), "urgent", "lists all 11 notices")
}
