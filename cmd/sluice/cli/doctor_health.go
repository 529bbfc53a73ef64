package cli

import (
	"cmp"
	"path/filepath"
	"slices"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/settings"
)

// healthClient returns a client for the node that the user has named, or else for the one that runs here. A container's health check
// does not get the node's flags, so it takes the address and the certificate from the node's lock file.
func (a *app) healthClient(sources func() (settings.Sources, error)) (*restClient, error) {
	named, err := a.namedAddress()
	if err != nil {
		return nil, err
	}
	if named != "" {
		return a.clientAt(named, a.environ)
	}

	given, err := sources()
	if err != nil {
		return nil, err
	}
	values, err := given.Given() // Load could refuse settings that the node's flags complete.
	if err != nil {
		return nil, usageError{err}
	}

	address, cert := localAddress(values)
	if cert == "" {
		return a.clientAt(address, a.environ)
	}
	// A certificate is rarely valid for localhost, so it is compared instead. The first value of a variable counts.
	return a.clientAt(address, slices.Concat([]string{"SLUICE_CA=", "SLUICE_PINNED_CERT=" + cert}, a.environ))
}

// localAddress returns the URL of the node that runs with some settings, and the path of its certificate if it has one.
func localAddress(values map[string]string) (address, cert string) {
	// The sample and the mirror keep their node in a subdirectory of --data, which is usually below the working directory.
	dirs := []string{cmp.Or(values["data.dir"], "data"), filepath.Join(values["mirror.data"], "node")}
	for _, pattern := range []string{"data/*/node", "*/node"} {
		matches, _ := filepath.Glob(pattern) // The patterns are well formed.
		dirs = append(dirs, matches...)
	}

	for _, dir := range dirs {
		if running := node.HolderOf(&settings.Settings{DataDir: dir}); running != nil && running.URL != "" {
			return running.URL, running.RESTCert
		}
	}

	address = settings.Advertise(cmp.Or(values["rest.listen"], ":8083"), "localhost")
	if values["rest.tls.cert"] != "" {
		return "https://" + address, values["rest.tls.cert"]
	}
	return "http://" + address, ""
}
