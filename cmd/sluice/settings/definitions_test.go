package settings

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhichSettingsAreSecret(t *testing.T) {
	t.Parallel()

	var secrets []string
	for _, d := range Definitions() {
		if d.secret {
			secrets = append(secrets, d.Name)
		}
	}
	expect.Prints(t, secrets, "[catalog.token catalog.credential cluster.secret cluster.secret.previous mirror.url mirror.password]")
}

func TestBronzeIsInCatalogsUnlessItIsTurnedOff(t *testing.T) {
	t.Parallel()

	expect.Equal(t, expect.Must(Load(Sources{})).HidesBronze, false)
	expect.Equal(t, expect.Must(Load(Sources{Environ: []string{"SLUICE_CATALOG_BRONZE=false"}})).HidesBronze, true)

	_, err := Load(Sources{Environ: []string{"SLUICE_CATALOG_BRONZE=never"}})
	expect.Error(t, err, `catalog.bronze is "never"`)
}

func TestTLSForRESTNeedsACertificateAndItsKey(t *testing.T) {
	t.Parallel()

	const incomplete = "needs both rest.tls.cert and rest.tls.key"

	for files, want := range map[string]string{"cert": incomplete, "key": incomplete, "client.ca": incomplete, "cert key client.ca": ""} {
		flags := map[string]string{}
		for name := range strings.FieldsSeq(files) {
			flags["rest.tls."+name] = name + ".pem"
		}

		_, err := Load(Sources{Flags: flags})
		expect.Error(t, err, want, files)
	}
}
