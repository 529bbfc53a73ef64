// Package release has the version number of Sluice. The binary, the image, the packages and the Helm chart take theirs from here.
package release

import (
	"runtime/debug"
	"strings"
)

// Number is the version of this source tree. The Makefile reads this line. Helm cannot, so Chart.yaml repeats the number, and
// TestEverythingHasTheSameNumber compares the two.
const Number = "0.13.0"

// commitDigits is the length of the commit in a version. The Makefile uses the same length.
const commitDigits = 8

// Version returns Number, followed by the commit if the go command has recorded it in the binary, as in 0.6.0+4f1660ad.
func Version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return Number
	}
	return versionOf(info.Settings)
}

func versionOf(settings []debug.BuildSetting) string {
	var commit, suffix string
	for _, s := range settings {
		switch {
		case s.Key == "vcs.revision" && len(s.Value) >= commitDigits:
			commit = s.Value[:commitDigits]
		case s.Key == "vcs.modified" && s.Value == "true":
			suffix = "-dirty"
		}
	}

	if commit == "" {
		return Number
	}
	return Number + "+" + commit + suffix
}

// WithoutCommit returns the part of a version that all builds of a release share.
func WithoutCommit(version string) string {
	number, _, _ := strings.Cut(version, "+")
	return number
}
