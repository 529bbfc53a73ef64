package cli

import (
	"fmt"
	"strings"

	"sluice.io/sluice/cmd/sluice/settings"
)

// inContainer reports whether the command runs in Sluice's image. A published port does not reach the loopback address there.
func (a *app) inContainer() bool { return lookup(a.environ, "SLUICE_IN_CONTAINER") == "true" }

// sampleDefaults returns the settings in which the sample differs from a node. Its rows are made up, so in the image it is open.
func (a *app) sampleDefaults() map[string]string {
	defaults := map[string]string{
		"rest.listen": "127.0.0.1:8083",
		"peer.listen": "127.0.0.1:8093",
		"node.id":     "dev",
		"log.level":   "warn",
	}

	if a.inContainer() {
		defaults["rest.listen"] = ":8083"
		defaults["access.required"] = "false"
	}
	return defaults
}

// warnOfUnpublishedPort explains why a node or a mirror does not answer on a published port.
func (a *app) warnOfUnpublishedPort(s *settings.Settings) {
	if a.inContainer() && strings.HasPrefix(s.RESTListen, "127.0.0.1:") {
		fmt.Fprintf(a.Err, "warning: rest.listen is %s, which a published port does not reach. To use the console from outside the "+
			"container, set rest.listen to :8083, and either protect it with access.users or set access.required=false (docs/containers.md)\n",
			s.RESTListen)
	}
}
