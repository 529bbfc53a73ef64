package columnar

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
	"uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/uuidv5"
)

// TestSizeOfTextUnderZstd checks that the kinds of text that events are made of take little more than the information in them.
func TestSizeOfTextUnderZstd(t *testing.T) {
	t.Parallel()
	random := rand.NewChaCha8([32]byte{})
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	text := schema.Schema{Fields: []schema.Field{{Name: "c", Type: schema.Of(schema.String), Nullable: true}}}

	for _, c := range []struct {
		name     string
		value    func(i int) string
		maxBytes float64
	}{
		{"hexadecimal", func(int) string { return fmt.Sprintf("%016x", random.Uint64()) }, 8.3},
		{"UUID", func(int) string { return uuidv5.New(uuid.Nil(), fmt.Append(nil, random.Uint64())).String() }, 19},
		{"time", func(i int) string { return start.Add(time.Duration(i) * time.Second).Format(time.RFC3339) }, 0.5},
		{"event ID", func(i int) string { return fmt.Sprint("clicks:0:", i) }, 0.3},
		{"URL", func(int) string { return fmt.Sprintf("/%x/articles/index.html?from=newsletter", random.Uint64()>>32) }, 8},
	} {
		rows := make([][]connectors.Value, 30_000)
		for i := range rows {
			rows[i] = []connectors.Value{connectors.Text(c.value(i))}
		}

		file, _ := writeAll(t, text, fill(t, text, rows, 1000), WriterOptions{Compression: "zstd"})
		mustEqual(t, rows, readRows(t, file, text, ReadOptions{}))
		if size := float64(len(file)) / float64(len(rows)); size > c.maxBytes {
			t.Errorf("%s: a value takes %.2f bytes, want at most %v", c.name, size, c.maxBytes)
		}
	}
}
