package catalog

import (
	"fmt"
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
		{status: 404}:                                 false,
		{status: 500}:                                 false,
	} {
		expect.Equal(t, RefusesProperty(err), want, err.status, err.code)
	}
}

func TestARefusedTransactionIsRepeatedWithoutAnyOfItsLocations(t *testing.T) {
	t.Parallel()

	var sent []string
	changes := []Change{{Updates: []object{{"action": "set-location"}, {"action": "a"}}}, {Updates: []object{{"action": "b"}}}}
	err := commitOrStay(changes, func(all []Change) error {
		sent = append(sent, fmt.Sprint(all[0].Updates, all[1].Updates))
		return ErrChanged
	})

	expect.Equal(t, err, ErrChanged)
	expect.Equal(t, sent[1:], []string{"[map[action:a]] [map[action:b]]"})
}

func TestOnlyCredentialsForAFileResultInARequest(t *testing.T) {
	t.Parallel()

	settings := map[string]string{"adls.sas-token.a.invalid": "?sig=1"}
	expect.Prints(t, expect.Must(storageRequest(t.Context(), "abfss://c@a.invalid/d/f", settings)).URL, "https://a.invalid/c/d/f?sig=1")

	for _, file := range []string{"abfss://c@b.invalid/f", "gs://b/f", "s3://b/f"} {
		expect.Equal(t, expect.Must(storageRequest(t.Context(), file, settings)), nil, file)
	}
}
