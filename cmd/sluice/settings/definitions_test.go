package settings

import (
	"fmt"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestNoTwoSettingsSetTheSameField(t *testing.T) {
	t.Parallel()

	for _, value := range []string{"a-text-of-some-length", "host.invalid:1", "https://host.invalid", "true", "false", "9s", "2GiB"} {
		setBy := map[string]string{}
		for _, d := range Definitions() {
			s := Settings{Kafka: map[string]string{}, Converters: map[string]string{}}
			before := fmt.Sprintf("%#v", s)
			if d.set(&s, d.Name, value) != nil {
				continue
			}

			if after := fmt.Sprintf("%#v", s); after != before {
				expect.Equal(t, setBy[after], "", d.Name, value)
				setBy[after] = d.Name
			}
		}
	}
}

func TestErrorsShowNoSettingThatHoldsASecret(t *testing.T) {
	t.Parallel()

	var secrets []string
	for _, d := range Definitions() {
		if d.secret {
			secrets = append(secrets, d.Name)
		}
	}
	expect.Prints(t, secrets, "[catalog.token catalog.credential cluster.secret cluster.secret.previous mirror.url mirror.password]")
}
