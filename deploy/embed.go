// Package deploy adds the runbooks to the manual that a node serves. It exports nothing.
package deploy

import (
	"embed"

	"sluice.io/sluice/internal/manual"
)

// Anybody may read these pages from a node. Do not add deployment files, since users write passwords into them before they build.
//
//go:embed README.md runbooks/*.md
var pages embed.FS

func init() { manual.Files["deploy"] = pages }
