package cli

import (
	"testing"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/testkit/expect"
)

// .ci/containers has the cases that need a container.
func TestOnlyTheSampleInTheImageLeavesLoopback(t *testing.T) {
	t.Parallel()

	a, out := printingApp("text")
	mirror := expect.Must(settings.Load(settings.Sources{Defaults: mirrorDefaults}))
	a.warnOfUnpublishedPort(mirror)
	expect.Equal(t, out.String(), "")
	expect.Equal(t, a.sampleDefaults()["rest.listen"], "127.0.0.1:8083")

	a.environ = []string{"SLUICE_IN_CONTAINER=true"}
	a.warnOfUnpublishedPort(mirror)
	wantParts(t, out.String(), "rest.listen is 127.0.0.1:8083", "access.users")
	expect.Equal(t, a.sampleDefaults()["rest.listen"], ":8083")
	expect.Equal(t, a.sampleDefaults()["access.required"], "false")

	out.Reset()
	a.warnOfUnpublishedPort(expect.Must(settings.Load(settings.Sources{})))
	wantParts(t, out.String(), "rest.listen is 127.0.0.1:8083", "access.required=false")
}
