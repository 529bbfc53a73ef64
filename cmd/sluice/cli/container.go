package cli

import (
	"fmt"

	"sluice.io/sluice/cmd/sluice/settings"
)

// inContainer reports whether the command runs in Sluice's image. A published port does not reach the loopback address there.
func (a *app) inContainer() bool { return lookup(a.environ, "SLUICE_IN_CONTAINER") == "true" }

// sampleListen returns the default of rest.listen for the sample.
func (a *app) sampleListen() string {
	if a.inContainer() {
		return ":8083"
	}
	return "127.0.0.1:8083"
}

// warnOfUnpublishedMirror explains why a mirror does not answer on a published port. Its rows are real, so it stays on loopback.
func (a *app) warnOfUnpublishedMirror(s *settings.Settings) {
	if a.inContainer() && s.RESTListen == mirrorDefaults["rest.listen"] {
		fmt.Fprintf(a.Err, "warning: rest.listen is %s, which a published port does not reach. To use the console from outside the "+
			"container, set rest.listen to :8083, and protect it with access.users (docs/containers.md)\n", s.RESTListen)
	}
}
