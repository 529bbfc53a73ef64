package oauth

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
)

// provider is an identity provider that needs no network. It always gives the same answer, and records the requests.
type provider struct {
	status   int
	answer   string
	requests []string
}

func (p *provider) RoundTrip(r *http.Request) (*http.Response, error) {
	user, password, _ := r.BasicAuth()
	p.requests = append(p.requests, fmt.Sprintf("%s %s:%s %s", r.Header.Get("Realm"), user, password, expect.Must(io.ReadAll(r.Body))))
	return &http.Response{StatusCode: p.status, Body: io.NopCloser(strings.NewReader(p.answer))}, nil
}

func (p *provider) source(c Config) *Source {
	c.URL = "https://idp.invalid"
	return &Source{c: c, http: &http.Client{Transport: p}, now: time.Now}
}

func TestWhichSettingOfASourceIsWrong(t *testing.T) {
	for address, want := range map[string]string{
		"file:///token":            "",
		"file://localhost/token":   "",
		"file://other/token":       "url",
		"/token":                   "url",
		"https://":                 "url",
		"ftp://idp.invalid":        "url",
		"https://user@idp.invalid": "url",
		"https://idp.invalid":      "id",
	} {
		_, wrong := New(Config{URL: address, URLKey: "url", IDKey: "id", SecretKey: "secret"})
		expect.Equal(t, cmp.Or(wrong, &SettingError{}).Key, want, address)
	}
}

func TestCredentialsGoIntoTheFormForACatalogOrAfterARefusal(t *testing.T) {
	const rest = "grant_type=client_credentials&resource=r&scope=all"
	const inHeader, inForm = "test id:s audience=a&" + rest, "test : audience=a&client_id=id&client_secret=s&" + rest

	for _, c := range []struct {
		iceberg bool
		status  int
		want    []string
	}{
		{false, http.StatusForbidden, []string{inHeader}},
		{false, http.StatusBadRequest, []string{inHeader, inForm}},
		{false, http.StatusUnauthorized, []string{inHeader, inForm}},
		{true, http.StatusUnauthorized, []string{inForm}},
	} {
		given := Config{ClientID: "id", Secret: "s", Scope: "all", Audience: "a", Resource: "r", Iceberg: c.iceberg}
		given.Header = http.Header{"Realm": {"test"}}

		p := &provider{status: c.status}
		_, _, err := p.source(given).request(t.Context())
		expect.Error(t, err, ErrRefused.Error())
		expect.Equal(t, p.requests, c.want, c)
	}
}

func TestWhichTokensAreAcceptedAndForHowLong(t *testing.T) {
	for answer, want := range map[string][2]time.Duration{ // for a broker and for a catalog; 0: it is refused
		`{"access_token":"t","expires_in":"90"}`: {90 * time.Second, 90 * time.Second},
		`{"access_token":"t","expires_in":1e15}`: {longestLife, longestLife},
		`{"access_token":"t"}`:                   {unknownLife, longestLife},
		`{"access_token":"ver:1 t"}`:             {0, longestLife},
		`{"access_token":"two\nlines"}`:          {0, 0},
	} {
		for i, iceberg := range []bool{false, true} {
			_, life, err := (&provider{status: http.StatusOK, answer: answer}).source(Config{Iceberg: iceberg}).request(t.Context())
			expect.Equal(t, life, want[i], answer, iceberg)
			expect.Equal(t, err != nil, want[i] == 0, answer, iceberg)
		}
	}
}

func TestARefusalQuotesNoSecretAndNoHeader(t *testing.T) {
	p := &provider{status: http.StatusUnauthorized, answer: `{"error_description":"a/b a%2Fb\n key1 key2"}`}
	given := Config{Secret: "a/b", SecretKey: "credential", Iceberg: true, Header: http.Header{"Realm": {"key1"}, "Other": {"key2"}}}

	_, _, err := p.source(given).request(t.Context())
	expect.Error(t, err, "(401 [hidden] [hidden] [hidden] [hidden]): correct credential")
	expect.Equal(t, p.requests, []string{"key1 : client_secret=a%2Fb&grant_type=client_credentials"})
}
