// Package docs adds the pages of this directory to the manual that a node serves. It exports nothing.
package docs

import (
	"embed"

	"sluice.io/sluice/internal/manual"
)

//go:embed *.md images/*.png openapi.yaml
var pages embed.FS

func init() { manual.Files["docs"] = pages }
