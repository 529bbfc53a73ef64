package tabletask

import (
	"testing"

	"sluice.io/sluice/connectors/config"
)

func TestTheProgressEntryOfAFilterKeepsItsFormat(t *testing.T) {
	const want = "#filtered1:221f03152df5"
	if got := filterSuffix(&config.Sink{SilverFilter: "after.paid"}); got != want {
		t.Errorf("the suffix is %s, want %s", got, want)
	}
}
