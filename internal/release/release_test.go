package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

const top = "../.."

func TestVersionHasTheCommitIfItIsKnown(t *testing.T) {
	revision := debug.BuildSetting{Key: "vcs.revision", Value: "0123456789abcdef0123456789abcdef01234567"}
	for want, settings := range map[string][]debug.BuildSetting{
		Number:                     nil,
		Number + "+01234567":       {revision, {Key: "vcs.modified", Value: "false"}},
		Number + "+01234567-dirty": {revision, {Key: "vcs.modified", Value: "true"}},
	} {
		got := versionOf(settings)
		if got != want {
			t.Errorf("the version is %s, want %s", got, want)
		}
		if WithoutCommit(got) != Number {
			t.Errorf("%s without its commit is %s, want %s", got, WithoutCommit(got), Number)
		}
	}
}

func TestEverythingHasTheSameNumber(t *testing.T) {
	minor := Number[:strings.LastIndexByte(Number, '.')]
	for file, texts := range map[string][]string{
		"deploy/helm/sluice/Chart.yaml": {"\nversion: " + Number + "\n", "\nappVersion: \"" + Number + "\"\n"},
		"deploy/docker/Dockerfile":      {"\nARG VERSION=\n"}, // without a value, the binary reports Number
		"docs/kubernetes.md":            {"/sluice:" + Number},
		"README.md":                     {"version " + minor},
		"CHANGELOG.md":                  {"\n## " + minor + "\n"},
	} {
		content, err := os.ReadFile(filepath.Join(top, file))
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range texts {
			if !strings.Contains(string(content), text) {
				t.Errorf("%s does not contain %q", file, text)
			}
		}
	}
}

func TestPackagesAndImageAreBuiltWithTheSameGo(t *testing.T) {
	versionIn := func(file, before string) string {
		content, err := os.ReadFile(filepath.Join(top, file))
		if err != nil {
			t.Fatal(err)
		}

		match := regexp.MustCompile(before + `(\d+\.\d+\.\d+)`).FindSubmatch(content)
		if match == nil {
			t.Fatalf("%s names no patch level of Go", file)
		}
		return string(match[1])
	}

	image := versionIn("deploy/docker/Dockerfile", "golang:")
	if packages := versionIn(".github/workflows/release.yml", `go-version: "`); packages != image {
		t.Errorf("the packages are built with Go %s, but the image with %s", packages, image)
	}
}

func TestMakePassesTheNumberOn(t *testing.T) {
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("SKIPPED: the test needs make")
	}

	dryRun := exec.Command("make", "--dry-run", "build", "image", "packages", "COMMIT=01234567")
	dryRun.Dir = top
	dryRun.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME")} // without the caller's VERSION
	out, err := dryRun.CombinedOutput()
	if err != nil {
		t.Fatalf("make: %v\n%s", err, out)
	}

	for product, text := range map[string]string{
		"binary":   "-X main.version=" + Number + "+01234567'",
		"image":    " -version " + Number + " ",
		"packages": "deploy/packages/pack '" + Number + "'",
	} {
		if !strings.Contains(string(out), text) {
			t.Errorf("the commands for the %s do not contain %q:\n%s", product, text, out)
		}
	}
}
