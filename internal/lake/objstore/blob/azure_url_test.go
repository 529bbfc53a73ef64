package blob

import (
	"net/url"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestAzureAcceptsAnyDomain(t *testing.T) {
	for _, name := range []string{"SAS_TOKEN", "DOMAIN", "PROTOCOL", "IS_CDN", "IS_LOCAL_EMULATOR", "CONNECTION_STRING"} {
		t.Setenv("AZURE_STORAGE_"+name, "")
	}
	t.Setenv("AZURE_STORAGE_ACCOUNT", "shop")

	for query, want := range map[string]string{
		"": "https://shop.blob.core.windows.net",
		"storage_account=other&domain=blob.stack.example":  "https://other.blob.stack.example",
		"domain=azurite:10000&protocol=http&localemu=true": "http://azurite:10000/shop",
		"domain=127.0.0.1:10000":                           "https://127.0.0.1:10000/shop",
		"domain=cdn.example&cdn=true":                      "https://cdn.example",
	} {
		expect.Equal(t, expect.Must(azureServiceURL(expect.Must(url.ParseQuery(query)))).String(), want)
	}

	for query, want := range map[string]string{
		"protocol=ftp":      "use http or https",
		"cdn=perhaps":       "use true or false",
		"domain=a&domain=b": "keep one",
		"region=west":       `unknown query parameter "region"`,
		"storage_account=":  "set AZURE_STORAGE_ACCOUNT",
	} {
		_, err := azureServiceURL(expect.Must(url.ParseQuery(query)))
		expect.Error(t, err, want)
	}
}
