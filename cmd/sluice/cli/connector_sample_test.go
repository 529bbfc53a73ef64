package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestASampleWithoutRowsIsTheFirstWarning(t *testing.T) {
	t.Parallel()

	sample := &apitypes.Forecast{}
	sample.Add("t", apitypes.ForecastOutcome{Fate: apitypes.FateDeadLetter, Reason: "be dead letters"})
	n := newScriptedNode(script{
		"POST /connectors": {"{}"},
		validationRoute:    {configReport{Sample: sample, Warnings: []string{apitypes.RevealWarning + "mail"}}},
	})

	first, rest, _ := strings.Cut(n.run(t, exitOK, "connector create shop topics.regex=t"), "\n")
	expect.Equal(t, first, "warning: no sampled record would become a row: 1 of the records in t would be dead letters")
	wantParts(t, rest, "readable: mail", "shop was created")

	wantParts(t, n.run(t, exitOK, "connector validate shop topics=t"),
		"sample: 1 record: 1 dead letter valid warning: the properties are valid, but no sampled record would become a row")
	expect.Contains(t, n.queries[validationRoute], "sample=true")
	expect.Contains(t, n.bodies[validationRoute], `"name":"shop"`)
}

func TestASlowSampleDoesNotDelayARegistration(t *testing.T) {
	t.Parallel()

	var isCreated, isSampled atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		expect.Must(io.ReadAll(r.Body))
		if r.Method == http.MethodPost {
			isCreated.Store(true)
		}
		if r.URL.Query().Has("sample") {
			expect.Equal(t, isCreated.Load(), true)
			isSampled.Store(true)
			<-r.Context().Done()
		}
	}))
	defer node.Close()

	var out strings.Builder
	code := Main(Streams{Out: &out, Err: &out}, []string{"SLUICE_URL=" + node.URL}, strings.Fields("connector create shop topics=t"), "test")
	expect.Equal(t, code, exitOK, out.String())
	expect.Equal(t, isSampled.Load(), true)
	expect.Contains(t, out.String(), "sample: skipped")
}

func TestCreateWarnsOfATopicThatCannotBeRead(t *testing.T) {
	t.Parallel()

	const problem = "wages could not be sampled: the user needs the Read permission"
	n := newScriptedNode(script{
		"POST /connectors": {"{}"},
		validationRoute:    {configReport{Sample: &apitypes.Forecast{Problems: []string{problem}, Topics: []string{"wages"}, MoreTopics: 1}}},
	})

	wantParts(t, n.run(t, exitOK, "connector create shop topics=items,wages"), "warning: "+problem, "shop was created", "!skipped",
		"1 of 2 topics were sampled")
	wantParts(t, n.run(t, exitOK, "connector validate topics=items,wages"), "valid, but the sample has the problems above")
}
