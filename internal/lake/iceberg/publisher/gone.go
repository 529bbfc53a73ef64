package publisher

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"sluice.io/sluice/internal/lake/objstore/stores"
)

// IsTableGone reports whether it is certain that there is no table at a URL. The URL comes from a catalog, so it is looked up only in the
// service that has the lake.
func IsTableGone(ctx context.Context, lake, url string) bool {
	if isLocal(url) {
		_, err := os.Stat(filepath.Join(strings.TrimPrefix(url, "file://"), "_delta_log"))
		return isLocal(lake) && errors.Is(err, fs.ErrNotExist)
	}

	scheme, _, _ := strings.Cut(lake, "://")
	if !strings.HasPrefix(url, scheme+"://") || strings.ContainsAny(url, "?#@%") {
		return false
	}
	if _, parameters, ok := strings.Cut(lake, "?"); ok {
		url += "?" + parameters
	}

	b, err := stores.Open(ctx, url)
	if err != nil {
		return false
	}
	defer b.Close()

	for range b.List(ctx, "_delta_log/", "") { //nolint:errcheck // Neither a file nor an error shows that the table is gone.
		return false
	}
	return true
}

func isLocal(url string) bool {
	return strings.HasPrefix(url, "file://") || !strings.Contains(url, ":")
}
