package textfile

import (
	"math"
	"strings"

	"github.com/dustin/go-humanize"
)

// Size returns the bytes of a size such as 4096, 512MiB, 2Gi or 1.5 GB. Units without an i are decimal. ok is false if text is not a
// positive size, or if it contains a comma: the library would read 1,5GB as 15GB.
func Size(text string) (n int64, ok bool) {
	size, err := humanize.ParseBytes(strings.TrimSpace(text))
	if err != nil {
		return 0, false
	}

	if size == 0 || size > math.MaxInt64 || strings.Contains(text, ",") {
		return 0, false
	}
	return int64(size), true
}
