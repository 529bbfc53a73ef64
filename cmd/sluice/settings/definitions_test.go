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

func TestBronzeIsCopiedOnlyOnRequest(t *testing.T) {
	t.Parallel()

	expect.Equal(t, expect.Must(Load(Sources{})).CopiesBronze, false)
	expect.Equal(t, expect.Must(Load(Sources{Environ: []string{"SLUICE_CATALOG_BRONZE=false"}})).CopiesBronze, false)
	expect.Equal(t, expect.Must(Load(Sources{Environ: []string{"SLUICE_CATALOG_BRONZE=true"}})).CopiesBronze, true)
}

func TestEntriesMustSuitTheCatalog(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ url, storage, version, want string }{
		{"", "lake", "2", ""},
		{"", "catalog", "2", "only for Iceberg catalogs"},
		{"unity+https://host/main", "lake", "3", "only for Iceberg catalogs"},
		{"iceberg+glue://?region=r", "lake", "3", ""},
		{"iceberg+glue://?region=r", "catalog", "2", "no storage of its own"},
		{"iceberg+https://host", "catalog", "3", ""},
		{"iceberg+https://host", "catalog", "4", "one of 2, 3"},
	} {
		s, err := Load(Sources{Flags: map[string]string{"catalog.url": c.url, "catalog.storage": c.storage, "catalog.format.version": c.version}})
		expect.Error(t, err, c.want, c)
		if err == nil {
			expect.Prints(t, s.CatalogEntries, "{"+c.storage+" "+c.version+"}")
		}
	}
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
