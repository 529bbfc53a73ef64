package catalog

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhichRefusalsMayConcernAProperty(t *testing.T) {
	t.Parallel()

	for err, want := range map[*refusal]bool{
		{status: 409, code: "CommitFailedException"}:  false,
		{status: 409, code: "AlreadyExistsException"}: false,
		{status: 409, code: "Other"}:                  true,
		{status: 400}:                                 true,
		{status: 400, code: "ThrottlingException"}:    false,
		{status: 404}:                                 false,
		{status: 500}:                                 false,
	} {
		expect.Equal(t, RefusesProperty(err), want, err.status, err.code)
	}
}

func TestARefusedTransactionIsRepeatedWithoutAnyOfItsLocations(t *testing.T) {
	t.Parallel()

	moving, staying := Change{Updates: []object{{"action": "set-location"}, {"action": "a"}}}, Change{Updates: []object{{"action": "a"}}}
	for name, c := range map[string]struct {
		changes  []Change
		answer   error
		repeated []Change
	}{
		"the first moves":        {[]Change{moving, staying}, ErrChanged, []Change{staying, staying}},
		"the last moves":         {[]Change{staying, moving}, ErrTaken, []Change{staying, staying}},
		"the only one moves":     {[]Change{moving}, ErrUnreadable, []Change{staying}},
		"none moves":             {[]Change{staying}, ErrChanged, []Change{}},
		"it is accepted":         {[]Change{moving}, nil, []Change{}},
		"the outcome is unknown": {[]Change{moving}, &refusal{status: 500}, []Change{}},
	} {
		var sent []Change
		err := commitOrStay(c.changes, func(all []Change) error {
			sent = append(sent, all...)
			return c.answer
		})

		expect.Equal(t, err, c.answer, name)
		expect.Equal(t, sent[len(c.changes):], c.repeated, name)
	}
}

func TestOnlyCredentialsForAFileResultInARequest(t *testing.T) {
	t.Parallel()

	settings := map[string]string{"adls.sas-token.a.invalid": "?sig=1"}
	expect.Prints(t, expect.Must(storageRequest(t.Context(), "abfss://c@a.invalid/d/f", settings)).URL, "https://a.invalid/c/d/f?sig=1")

	for _, file := range []string{"abfss://c@b.invalid/f", "gs://b/f", "s3://b/f"} {
		expect.Equal(t, expect.Must(storageRequest(t.Context(), file, settings)), nil, file)
	}
}

func TestARefusedTokenIsReplacedOrExplained(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		config       Config
		sent, advice string
	}{
		"nothing":           {Config{}, "-", "set a valid catalog.token"},
		"headers":           {Config{Headers: "Realm: hush-1\nTenant: hush-2\nTenant: hush-5"}, "-", "check catalog.headers"},
		"a token":           {Config{Token: "hush-3", Headers: "Realm: hush-1"}, "Bearer hush-3", "set a valid catalog.token"},
		"also a credential": {Config{Token: "hush-3", Credential: "id:hush-4"}, "Bearer hush-3,Bearer new", "check catalog.credential"},
		"a wrong scope":     {Config{URL: "?scope=all", Credential: "id:hush-4"}, "", "whose default is catalog"},
	} {
		tokens := make(chan string, 10)
		refuse := func(w http.ResponseWriter, r *http.Request) {
			tokens <- cmp.Or(r.Header.Get("Authorization"), "-")
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprintf(w, `{"error":{"message":%q}}`, c.config.Headers+c.config.Credential)
		}

		issue := func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("scope") != "catalog" {
				http.Error(w, `{"error":"invalid_scope"}`, http.StatusBadRequest)
				return
			}
			fmt.Fprint(w, `{"access_token":"new","token_type":"bearer"}`)
		}

		_, err := scripted(t, c.config, map[string]any{"config": refuse, "tokens": issue}, ignoreRequest).Load(t.Context(), someTable)
		expect.Error(t, err, c.advice, name)
		expect.Equal(t, strings.Contains(fmt.Sprint(err), "hush"), false, name, err)

		var sent []string
		for len(tokens) > 0 {
			sent = append(sent, <-tokens)
		}
		expect.Equal(t, strings.Join(sent, ","), c.sent, name)
	}
}

func TestATableStaysInTheLakeUnlessItsNamespaceIsElsewhere(t *testing.T) {
	t.Parallel()

	const own = "s3://lake/_catalog/db/t-1"
	for parent, want := range map[string]string{"": own, "s3://moved/_catalog/db": own, "s3://lake2/db": ""} {
		r := scripted(t, Config{}, map[string]any{"db": `{"properties":{"location":"` + parent + `"}}`}, ignoreRequest)
		got, _, err := r.place(t.Context(), someTable.Namespace, own)
		expect.NoError(t, err)
		expect.Equal(t, got, want, parent)
	}

	created := make(chan string, 10)
	create := func(_ http.ResponseWriter, r *http.Request) {
		created <- r.Method + string(expect.Must(io.ReadAll(r.Body)))
	}
	r := scripted(t, Config{}, map[string]any{"namespaces": create}, ignoreRequest)
	expect.Equal(t, expect.Must(r.createNamespace(t.Context(), someTable.Namespace, own)), own)
	expect.Contains(t, <-created, `POST{"namespace":["db"],"properties":{"location":"s3://lake/_catalog/db"}}`)
}

func TestAnOutageIsReportedFromAnyStep(t *testing.T) {
	t.Parallel()

	down := func(route string) *restCatalog {
		return scripted(t, Config{}, map[string]any{route: http.StatusServiceUnavailable}, ignoreRequest)
	}
	expect.Error(t, down("db").Check(t.Context(), someTable.Namespace, "s3://lake/t"), "load the namespace db")
	expect.Error(t, down("tables").Check(t.Context(), someTable.Namespace, "s3://lake/t"), "create db."+probeName)
	expect.Error(t, down("commit").CommitAll(t.Context(), []Change{{Name: someTable}}), "commit to db.t")
}

func TestIncompleteSettingsForAuthenticationAreRefused(t *testing.T) {
	t.Parallel()

	for query, want := range map[string]string{
		"sigv4=":                                "must name the AWS service",
		"oauth2-server-uri=ftp://login.invalid": "must begin with https://",
	} {
		_, err := newRESTAuth("https://catalog.invalid", expect.Must(url.ParseQuery(query)), Config{})
		expect.Error(t, err, want, query)
	}
}
