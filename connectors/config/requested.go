package config

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
)

// With access control, a request may not send the node's identity in the cloud, or an arbitrary file, to a host of its choice. These limits
// spare what a connector already has, so that stored and restored connectors keep running.

// cloudCredentials are the environment variables with which a node proves its identity to AWS and Azure. Google's clients use files.
var cloudCredentials = strings.Fields(`AWS_SECRET_ACCESS_KEY AWS_SECRET_KEY AWS_SESSION_TOKEN AWS_CONTAINER_AUTHORIZATION_TOKEN
	AZURE_STORAGE_KEY AZURE_STORAGE_SAS_TOKEN AZURE_STORAGE_CONNECTION_STRING AZURE_STORAGEBLOB_CONNECTIONSTRING AZURE_CLIENT_SECRET
	AZURE_CLIENT_CERTIFICATE_PASSWORD AZURE_PASSWORD IDENTITY_HEADER MSI_SECRET`)

var errOwnIdentity = errors.New("this is a credential of the node: keep the connector's secret in a separate variable or file")

// limitsRequest reports whether the limits of this file apply.
func (e *evaluation) limitsRequest() bool {
	return e.defaults.Secrets.Own != nil && !e.defaults.accepted
}

// trusted returns the configurations of this connector that do not come from the request: the stored one, and that in a mirror's settings.
func (e *evaluation) trusted() []map[string]string {
	configs := []map[string]string{e.defaults.Current}
	for _, declared := range e.defaults.Secrets.Own.Declared {
		if name := e.submitted["name"]; name != nil && *name == declared["name"] {
			configs = append(configs, declared)
		}
	}
	return configs
}

// alreadyHas reports whether a text is part of a trusted value.
func (e *evaluation) alreadyHas(text string) bool {
	for _, config := range e.trusted() {
		for _, value := range config {
			if strings.Contains(value, text) {
				return true
			}
		}
	}
	return false
}

// isUnchanged reports whether the request sets no new value, and so no new address.
func (e *evaluation) isUnchanged() bool {
	for key, value := range e.submitted {
		if key != "name" && value != nil && *value != e.defaults.Current[key] {
			return false
		}
	}
	return true
}

// checkReference returns an error if the request may not use a reference, which has a provider and an argument.
func (e *evaluation) checkReference(ref, provider, arg string) error {
	if !e.limitsRequest() {
		return nil
	}
	if provider == "env" {
		if slices.Contains(cloudCredentials, strings.ToUpper(arg)) && !e.isUnchanged() {
			return errOwnIdentity
		}
		return nil
	}

	path, err := referencedFile(provider, arg)
	if err != nil {
		return err
	}
	return e.checkSecretFile(ref, path)
}

// checkSecretFile returns an error if the request may not send the content of a file. written is the text that names the file.
func (e *evaluation) checkSecretFile(written, path string) error {
	s := e.defaults.Secrets
	switch {
	case !e.limitsRequest(), e.isUnchanged(), s.closed(path): // Reading a closed file fails for every connector.
		return nil
	case Secrets{Closed: s.Own.IdentityFiles}.closed(path):
		return errOwnIdentity
	case len(s.Paths) > 0, Secrets{Paths: s.Own.DefaultPaths}.allowed(path), e.alreadyHas(written):
		return nil
	}

	return fmt.Errorf("the node's settings do not allow this file to be read: put it in %s, or set "+
		"config.providers.file.paths=%s", strings.Join(s.Own.DefaultPaths, " or "),
		strings.Join(append(slices.Clone(s.Own.DefaultPaths), filepath.Dir(path)), ","))
}

// checkKeyFiles refuses a new key store or keytab that references could not read either. The connector would sign in with it.
func (e *evaluation) checkKeyFiles(key string) {
	if namesAddress(key) || e.resolved[key] == nil || e.alreadyHas(*e.props[key]) { // A file with a token is checked as a secret.
		return
	}

	s := e.defaults.Secrets
	for _, path := range keyFiles(key, *e.resolved[key]) {
		if s.closed(path) {
			e.fail(key, "this file belongs to the node, and connectors may not read it: keep their key files in a separate directory")
		} else if !s.allowed(path) {
			e.fail(key, "config.providers.file.paths does not allow this file to be read: put it in "+strings.Join(s.Paths, " or "))
		} else if err := e.checkSecretFile(path, path); err != nil {
			e.fail(key, err.Error())
		}
	}
}

// referencedFile returns the file that a reference of the provider file or directory reads.
func referencedFile(provider, arg string) (string, error) {
	path, key, _ := strings.CutLast(arg, ":")
	if path == "" || key == "" {
		return "", fmt.Errorf("a path and a key are needed: ${%s:/path:key}", provider)
	}
	path = filepath.Clean(path)
	if provider != "directory" {
		return path, nil
	}

	if strings.ContainsAny(key, `/\`) || key == ".." {
		return "", fmt.Errorf("the key must be the name of a file in %s", path)
	}
	return filepath.Join(path, key), nil
}

// checkLakeEndpoint refuses a new lake whose requests would carry the node's signatures and tokens to a server that is not the node's.
func (e *evaluation) checkLakeEndpoint() {
	lake := e.props["lake.url"]
	if !e.limitsRequest() || lake == nil {
		return
	}
	if slices.ContainsFunc(e.trusted(), func(config map[string]string) bool { return OwnLake(config) == *lake }) || e.isUnchanged() {
		return
	}

	own := e.defaults.Secrets.Own
	var known []string
	for _, ownLake := range own.Lakes {
		known = append(known, lakeHosts(ownLake)...)
	}

	for _, host := range lakeHosts(e.get("lake.url").text) {
		if (host == "" || !slices.Contains(known, host)) && !own.allows(host) {
			e.fail("lake.url", "its endpoint is not in the node's settings, and would get the node's cloud credentials: add its host to "+
				"access.credentials.hosts in the settings of the nodes")
		}
	}
}

// lakeHosts returns the servers that the parameters of a lake's URL name, unless its requests have no credentials.
func lakeHosts(lake string) (hosts []string) {
	u, err := url.Parse(strings.TrimSpace(lake))
	if err != nil {
		return nil
	}
	if u.Query().Get("anonymous") == "true" {
		return nil
	}

	for _, name := range []string{"endpoint", "domain", "universe_domain"} {
		for _, address := range u.Query()[name] {
			if !strings.Contains(address, "://") {
				address = "https://" + address
			}
			hosts = append(hosts, hostsOf("endpoint", address)...)
		}
	}
	return hosts
}
