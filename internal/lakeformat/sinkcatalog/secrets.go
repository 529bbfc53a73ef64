package sinkcatalog

import (
	"encoding/base64"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"unicode"
)

// The errors of this file quote nothing, because the values are secrets.

// headerName is the syntax of a header's name (RFC 9110, section 5.1).
var headerName = regexp.MustCompile("^[\\w!#$%&'*+.^`|~-]+$")

// ParseHeaders parses a value of catalog.headers, which has one NAME: VALUE on each line. It leaves out headers without a value, and
// encodes the credentials in "Authorization: Basic USER:PASSWORD".
func ParseHeaders(text string) (http.Header, error) {
	headers := http.Header{}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}

		name, value, hasColon := strings.Cut(line, ":")
		value = strings.TrimSpace(value)
		if !hasColon || !headerName.MatchString(name) || strings.ContainsFunc(value, unicode.IsControl) {
			return nil, errors.New("write one header on each line, as NAME: VALUE")
		}

		credentials, isBasic := strings.CutPrefix(value, "Basic ")
		if isBasic && strings.EqualFold(name, "Authorization") && strings.Contains(credentials, ":") { // Base64 has no colon.
			value = "Basic " + base64.StdEncoding.EncodeToString([]byte(credentials))
		}
		if value != "" {
			headers.Add(name, value)
		}
	}

	return headers, nil
}

// AWSKeys is a value of catalog.aws.credential. The zero value stands for the node's identity.
type AWSKeys struct{ ID, Secret, SessionToken string }

// ParseAWSKeys parses a value of catalog.aws.credential, which may be empty.
func ParseAWSKeys(text string) (AWSKeys, error) {
	if text == "" {
		return AWSKeys{}, nil
	}

	id, rest, _ := strings.Cut(text, ":")
	secret, token, _ := strings.Cut(rest, ":")
	keys := AWSKeys{strings.TrimSpace(id), strings.TrimSpace(secret), strings.TrimSpace(token)}
	if keys.ID == "" || keys.Secret == "" {
		return AWSKeys{}, errors.New("write ACCESS_KEY_ID:SECRET_ACCESS_KEY, followed by :SESSION_TOKEN if there is one")
	}
	return keys, nil
}
