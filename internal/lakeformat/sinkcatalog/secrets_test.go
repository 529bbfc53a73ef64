package sinkcatalog

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyAPlainBasicAuthorizationIsEncoded(t *testing.T) {
	t.Parallel()

	got := expect.Must(ParseHeaders("authorization: Basic u:p\nAuthorization: Basic dTpw\nOther: Basic u:p\nEmpty:"))
	expect.Prints(t, got, "map[Authorization:[Basic dTpw Basic dTpw] Other:[Basic u:p]]")

	_, err := ParseHeaders("A: b\rc")
	expect.Error(t, err, "one header on each line")
}

func TestAWSKeysNeedBothParts(t *testing.T) {
	t.Parallel()

	for _, text := range []string{"id", ":secret"} {
		_, err := ParseAWSKeys(text)
		expect.Error(t, err, "write ACCESS_KEY_ID", text)
	}
}

func TestEachLineOfTheHeadersNeedsANameAndAColon(t *testing.T) {
	t.Parallel()

	expect.Prints(t, expect.Must(ParseHeaders("\n A: 1\r\n\nAuthorization: Bearer a:b\n")), "map[A:[1] Authorization:[Bearer a:b]]")
	for _, line := range []string{"name", "two words: value", ": value"} {
		_, err := ParseHeaders("A: 1\n" + line)
		expect.Error(t, err, "one header on each line", line)
	}
}

func TestAWSKeysAndTheirTokenAreOptional(t *testing.T) {
	t.Parallel()

	for text, want := range map[string]AWSKeys{"": {}, "i:s\n": {"i", "s", ""}, " i : s : t:u\n": {"i", "s", "t:u"}} {
		expect.Equal(t, expect.Must(ParseAWSKeys(text)), want)
	}
}

func TestEachSecretOfACatalogHasItsOwnProperty(t *testing.T) {
	t.Parallel()

	const address = "iceberg+https://catalog.invalid"

	c := expect.Must(Of(map[string]string{URLKey: address, CredentialKey: "c", TokenKey: "t\n", HeadersKey: "h: 1", AWSKeysKey: "i:s"}))
	expect.Equal(t, []string{c.URL, c.Credential, c.Token, c.Headers, c.AWSKeys}, []string{address, "c", "t", "h: 1", "i:s"})
}
