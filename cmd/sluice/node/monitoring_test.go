package node

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestMonitoringNamesMetrics: the alerts and boards that are shipped ask for figures that a node has.
func TestMonitoringNamesMetrics(t *testing.T) {
	t.Parallel()
	var code strings.Builder
	for _, file := range []string{"metrics.go", "hostmetrics.go", "certmetrics.go", "record.go", "files.go", "waitmetrics.go",
		"../../../worker/sink/sinktask/metrics.go", "../../../internal/lake/iceberg/publisher/lag.go",
		"../../../worker/source/sourceclass/metrics.go", "../../../worker/disks.go"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		code.Write(text)
	}

	files, err := filepath.Glob("../../../deploy/helm/sluice/monitoring/*")
	if err != nil || len(files) < 3 {
		t.Fatalf("%d files of alerts and boards: %v", len(files), err)
	}

	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range regexp.MustCompile(`\bsluice_[a-z_]+`).FindAllString(string(text), -1) {
			if !strings.Contains(code.String(), `"`+strings.TrimSuffix(name, "_bucket")+`"`) {
				t.Errorf("%s asks for %s, which no node has", file, name)
			}
		}
	}
}
