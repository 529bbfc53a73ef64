package config

import (
	"regexp"
	"strings"
	"unicode"
)

var (
	// addresses finds URLs in a value, which may be a list or a whole model. userInfo and secretParameter find secrets in one.
	addresses       = regexp.MustCompile(`(?i)[a-z][a-z0-9+.-]*://(?:\$\{[^}]*\}|[^\s"])*`)
	userInfo        = regexp.MustCompile(`(://)((?:\$\{[^}]*\}|[^/])*)(@)`)
	secretParameter = regexp.MustCompile(`(?i)([?&][\w.-]*(?:pass|pwd|secret|token|key|sig|auth|code|credential)[\w.-]*=)` +
		`((?:\$\{[^}]*\}|[^&#'}])*)()`)
	// publicParameter matches the options of MongoDB and of Iceberg catalogs that secretParameter finds although they contain no secret.
	publicParameter = regexp.MustCompile(`(?i)^[?&](?:authSource|authMechanism|tlsCertificateKeyFile|tlsPrivateKeyFile|` +
		`sigv4|oauth2-server-uri)=$`)
)

// Hide returns a value without its secrets. That is the placeholder [hidden] for a key that holds a secret, and otherwise the value
// with placeholders for the credentials in its URLs. References are not secret, but text beside one may be.
func Hide(key, value string) string {
	if (SecretName(key) && !onlyReferences(value)) || strings.Contains(value, "PRIVATE KEY-----") {
		return hidden
	}
	return addresses.ReplaceAllStringFunc(value, hideInURL)
}

func hideInURL(address string) string {
	for _, place := range []*regexp.Regexp{userInfo, secretParameter} {
		address = place.ReplaceAllStringFunc(address, func(found string) string {
			m := place.FindStringSubmatch(found)
			if onlyReferences(m[2]) || publicParameter.MatchString(m[1]) {
				return found
			}
			return m[1] + hidden + m[3]
		})
	}

	return address
}

// onlyReferences reports whether a value consists of references and of separators between them.
func onlyReferences(value string) bool {
	if strings.Contains(value, defaultMark) {
		return false
	}

	rest := reference.ReplaceAllString(value, "")
	return rest != value && strings.TrimFunc(rest, func(r rune) bool { return r == ':' || r == ',' || unicode.IsSpace(r) }) == ""
}

// RestoreURLs returns an edited value in which the URLs that Hide has changed are those of the old value again. ok is false if a URL
// with a placeholder is not one of them.
func RestoreURLs(edited, old string) (value string, ok bool) {
	if !strings.Contains(edited, hidden) {
		return edited, true
	}
	known := map[string][]string{} // several may differ only in their secrets, and then their order decides
	for _, address := range addresses.FindAllString(old, -1) {
		known[hideInURL(address)] = append(known[hideInURL(address)], address)
	}

	ok = true
	value = addresses.ReplaceAllStringFunc(edited, func(address string) string {
		if !strings.Contains(address, hidden) {
			return address
		}

		was := known[address]
		if len(was) == 0 {
			ok = false
			return address
		}
		known[address] = was[1:]
		return was[0]
	})
	return value, ok
}
