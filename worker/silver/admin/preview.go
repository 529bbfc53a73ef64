package admin

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"
	"uuid"

	"sluice.io/sluice/internal/lake/objstore"
)

// A preview is built like a rebuild, in a subfolder of its table, but never replaces that.
const previewPrefix = "preview-"

var previewName = regexp.MustCompile(`^` + previewPrefix + `[0-9a-f]{8}-[0-9a-f]{4}$`)

// IsPreview reports whether a subfolder of a table has the name of a preview.
func IsPreview(folder string) bool { return previewName.MatchString(folder) }

// previewLife is how long a preview stays at least after its last write.
const previewLife = 24 * time.Hour

// NewPreview returns the path for a preview of a table. It deletes the old ones, which were kept or whose commands were killed.
func NewPreview(ctx context.Context, b objstore.Bucket, path string, now time.Time) (string, error) {
	recent := map[string]bool{}
	for o, err := range b.List(ctx, path+"/"+previewPrefix, "") {
		if err != nil {
			return "", fmt.Errorf("list the previews of %s: %w", path, err)
		}
		if folder, _, _ := strings.Cut(strings.TrimPrefix(o.Key, path+"/"), "/"); IsPreview(folder) {
			recent[folder] = recent[folder] || now.Sub(o.ModTime) < previewLife
		}
	}

	for folder, stays := range recent {
		if !stays {
			if err := DeletePreview(ctx, b, path+"/"+folder); err != nil {
				return "", err
			}
		}
	}
	return path + "/" + previewPrefix + uuid.New().String()[:13], nil
}

// DeletePreview deletes the table at a path that NewPreview has returned.
func DeletePreview(ctx context.Context, b objstore.Bucket, path string) error {
	if Home(path) == path {
		return fmt.Errorf("%s is not a preview", path)
	}
	return deleteBelow(ctx, b, path+"/")
}
