//go:build real && unix

package pages

import (
	"syscall"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestFormsWithAFrozenStore(t *testing.T) {
	store, br := startStore(t), broker.Start(t)
	for _, topic := range []string{"users", "staff", "guests"} {
		br.Topic(topic, 1)
		br.Put(broker.Rec(topic, 0, cdctest.ID(1), cdctest.Event{After: cdctest.ID(1), LSN: 1}.String()))
	}

	s := newSession(t, br, "--lake-url", store.URL("lake"))
	s.put(t, "users", map[string]string{"topics": "users"})
	s.put(t, "staff", map[string]string{"topics": "staff", "lake.url": store.URL("own")})
	s.awaitRows(t, "silver/users", 1)
	expect.NoError(t, store.Signal(syscall.SIGSTOP))

	for _, name := range []string{"users", "staff"} {
		t.Run("change "+name, func(t *testing.T) {
			s.open(t, "/console/connectors/"+name+"#configuration")
			fill(t, s.Page, "[type=search]", "commit.interval.ms")
			fill(t, s.Page, `#key-commit\.interval\.ms`, "100")
			click(t, s.Page, "Review and save…")
			s.Wait(t, says("dialog", "Now"))
			click(t, s.Page, "Save")
			s.Wait(t, says("main", "Saved"))
			expect.Equal(t, s.property(t, name, "commit.interval.ms"), "100")
		})
	}

	// A new lake must be tried, and its error goes once the store answers.
	const lakeError = `#key-lake\.url-error`

	s.open(t, "/console/create")
	fill(t, s.Page, "#name", "guests")
	fill(t, s.Page, "#key-topics", "guests")
	fill(t, s.Page, `#key-lake\.url`, store.URL("new"))
	click(t, s.Page, "Create")
	s.Wait(t, says(lakeError, "did not answer")+" && "+says(".toast.bad", "did not answer"))

	expect.NoError(t, store.Signal(syscall.SIGCONT))
	s.Wait(t, says(lakeError, "^$")+` && !document.querySelector(".toast.bad")`)
	click(t, s.Page, "Create")
	s.Wait(t, `location.pathname === "/console/connectors/guests"`)
}
