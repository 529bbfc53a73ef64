package publisher

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/iceberg/export"
)

func TestEachConnectorIsToldOfItsShortestHistoryInSilver(t *testing.T) {
	history := func(connector, path string, kept time.Duration) shortHistory {
		return shortHistory{connector: connector, path: path, isSilver: strings.HasPrefix(path, "silver/"), Reach: export.Reach{Kept: kept}}
	}

	texts := describeHistories([]shortHistory{
		history("one", "silver/a", 5*time.Hour), history("one", "silver/b", 2*time.Hour), history("one", "silver/c", 3*time.Hour),
		history("one", "bronze/a", time.Hour), history("two", "bronze/d", 4*time.Hour), history("two", "bronze/e", time.Hour),
	})
	if !strings.Contains(texts["one"], "silver/b") || !strings.Contains(texts["two"], "bronze/e") {
		t.Errorf("the texts are %q", texts)
	}
}
