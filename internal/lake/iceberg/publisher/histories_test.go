package publisher

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachConnectorIsToldOfItsShortestHistoryInSilver(t *testing.T) {
	history := func(connector, path string, kept time.Duration) shortHistory {
		return shortHistory{connector: connector, path: path, isSilver: strings.HasPrefix(path, "silver/"), Kept: kept}
	}

	texts := describeHistories([]shortHistory{
		history("one", "silver/a", 5*time.Hour), history("one", "silver/b", 2*time.Hour), history("one", "silver/c", 3*time.Hour),
		history("one", "bronze/a", time.Hour), history("two", "bronze/d", 4*time.Hour), history("two", "bronze/e", time.Hour),
	})
	if !strings.Contains(texts["one"], "silver/b") || !strings.Contains(texts["two"], "bronze/e") {
		t.Errorf("the texts are %q", texts)
	}
}

func TestTheLengthOfAHistoryIsRoundedDown(t *testing.T) {
	for minutes, want := range map[int]string{9: "9 minutes", 59: "50 minutes", 119: "60 minutes", 150: "2 hours"} {
		history := shortHistory{connector: "c", Kept: time.Duration(minutes) * time.Minute}
		expect.Contains(t, describeHistories([]shortHistory{history})["c"], "about "+want+" back")
	}
}
