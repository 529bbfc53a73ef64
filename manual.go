// Package sluice contains the manual that a node serves. The program is in cmd/sluice.
package sluice

import "embed"

// Manual contains the pages for users, under their paths in the repository. Only package main should import it, so that a change of a
// page compiles nothing else.
//
// Anybody may read these files from a node. So they do not include deployment files, into which users write passwords before they build.
//
//go:embed README.md CHANGELOG.md docs/*.md docs/images/*.png docs/openapi.yaml deploy/README.md deploy/runbooks/*.md
var Manual embed.FS
