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
