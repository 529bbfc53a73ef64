package cdc

import (
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachOptionComesFromItsProperty(t *testing.T) {
	raw, key, value := map[string]string{"name": "shop"}, config.Converter{Class: "key"}, config.Converter{Class: "value"}
	got := OptionsOf(&config.Sink{
		UnavailablePlaceholder: "gone",
		CDCAbsent:              "null",
		SilverMongoFlatten:     true,
		OnlyTopic:              "orders",
		Raw:                    raw,
		KeyConverter:           key,
		ValueConverter:         value,
	})

	expect.Equal(t, got, Options{
		Placeholder:    "gone",
		Absent:         "null",
		Flatten:        true,
		OnlyTopic:      "orders",
		Config:         raw,
		KeyConverter:   key,
		ValueConverter: value,
	})
}
