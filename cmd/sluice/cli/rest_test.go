package cli

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheAddressOfANodeNeedsHTTPAndAHost(t *testing.T) {
	t.Parallel()

	for address, want := range map[string]string{
		"n.invalid":         "",
		"https://n.invalid": "",
		"ftp://n.invalid":   "use http",
		"http://":           "use http",
	} {
		_, err := (&app{url: address}).client()
		expect.Error(t, err, want, address)
	}
}

func TestAClientHasTheCredentialsOfTheEnvironment(t *testing.T) {
	t.Parallel()

	a := &app{url: "n.invalid", environ: []string{"SLUICE_USER=u", "SLUICE_PASSWORD=p", "SLUICE_TOKEN=t"}}
	expect.Equal(t, expect.Must(a.client()).own, credentials{user: "u", password: "p", token: "t"})
}
