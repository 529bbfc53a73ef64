//go:build real

package readertest

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/engines"
)

// TestRealFeeds replays the change data feeds of silver and gold as other engines read them.
func TestRealFeeds(t *testing.T) {
	for name, seeds := range map[string]uint64{"delta-rs": 20, "spark": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			read := feedReaderOf(engines.Start(t, name))
			t.Run("each writer", func(t *testing.T) { eachWriterHistory(t, directoryLake(t)).checkFeeds(read) })
			t.Run("other columns", func(t *testing.T) { checkRebuildWithOtherColumns(t, directoryLake(t), read) })
			for seed := range seeds {
				t.Run(fmt.Sprint(seed), func(t *testing.T) { randomHistory(t, directoryLake(t), seed).checkFeeds(read) })
			}
		})
	}
}

func directoryLake(t *testing.T) objstore.Bucket {
	lake, err := file.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return lake
}

// directory returns where a table of a directoryLake is.
func (p *pipeline) directory(path string) string {
	return filepath.Join(strings.TrimPrefix(p.lake.URL(), "file://"), path)
}

func feedReaderOf(e *engines.Engine) feedReader {
	return func(p *pipeline, path string, from, to int64) []string {
		lines, err := e.Ask(engines.Request{Do: "read", Path: p.directory(path), CDF: &[2]int64{from, to}})
		p.must(err)
		return lines
	}
}
