package connectordir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fill writes files, given as names and texts, and returns the directory.
func fill(t *testing.T, dir string, files ...string) string {
	t.Helper()
	must(t, os.MkdirAll(dir, 0o755))
	for i := 0; i < len(files); i += 2 {
		must(t, os.WriteFile(filepath.Join(dir, files[i]), []byte(files[i+1]), 0o600))
	}
	return dir
}

func names(c contents) string {
	var all []string
	for _, d := range c.connectors {
		all = append(all, d.From+":"+d.Name)
	}
	return strings.Join(all, " ")
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	const two = "# two\nname: b\ntopics: b\n---\nname: c\ntopics: c\nsilver.filter: '@keep.cel'\n---\n"
	plain := read(fill(t, t.TempDir(), "a.properties", "topics=a\n", "more.yaml", two, "keep.cel", "true\n"))
	windows := func(text string) string { return "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n") }
	dir := fill(t, t.TempDir(), "a.properties", windows("topics=a\n"), "more.yaml", windows(two), "keep.cel", windows("true\n"),
		"more.yaml~", two, "#more.yaml#", two, ".more.yaml.swp", "\x00", "more.yaml.bak", two, "more.yaml.orig", two, "README.md", "topics: x",
		"kustomization.yaml", "resources: []")
	must(t, os.Symlink("me@host.4711", filepath.Join(dir, ".#more.yaml")))
	fill(t, filepath.Join(dir, "old"), "more.yaml", two)
	got := read(dir)
	if got.err != nil || names(got) != "a.properties:a more.yaml:b more.yaml:c" || got.digest != plain.digest {
		t.Errorf("%+v differs from %+v", got, plain)
	}
}

func TestEmptyAndInvalidDirectories(t *testing.T) {
	t.Parallel()
	placeholders := fill(t, t.TempDir(), "a.yaml", "", "b.yaml", "# soon", "c.yaml", "---\n# [later]\n")
	wrongNamespace := fill(t, t.TempDir(), "a.yaml", "apiVersion: v1\nitems: []\nkind: List\n", "b.json", `{"items": [], "kind": "List"}`,
		"c.yaml", "kind: KafkaConnectorList\nitems: []")
	for _, dir := range []string{filepath.Join(t.TempDir(), "missing"), t.TempDir(), placeholders, wrongNamespace} {
		if c := read(dir); !errors.Is(c.err, errNoFiles) {
			t.Errorf("%s: %+v", dir, c)
		}
	}

	for _, list := range []string{"[]", "# none\r\n[]\r\n", "---\n[ ]\n"} {
		if c := read(fill(t, t.TempDir(), "none.yaml", list)); c.err != nil || len(c.connectors) > 0 || c.digest == "" {
			t.Errorf("%q: %+v", list, c)
		}
	}

	outside := filepath.Join(fill(t, t.TempDir(), "token", "a secret"), "token")
	link := func(name, target string, files ...string) string {
		dir := fill(t, t.TempDir(), files...)
		must(t, os.Symlink(target, filepath.Join(dir, name)))
		return dir
	}

	for dir, want := range map[string]string{
		fill(t, t.TempDir(), "a.yaml", "topics: a", "b.json", "{"):                  "b.json",
		fill(t, t.TempDir(), "a.yaml", "topics: a", "b.yaml", "name: a\ntopics: b"): "is in a.yaml and in b.yaml",
		fill(t, t.TempDir(), "a.yaml", "topics: a\nnote: '@"+outside+"'"):           "is not a file in connectors.dir",
		link("note.txt", outside, "a.yaml", "topics: a\nnote: '@note.txt'"):         "is not a file in connectors.dir",
		link("b.yaml", "gone", "a.yaml", "topics: a"):                               "b.yaml",
	} {
		if c := read(dir); c.err == nil || errors.Is(c.err, errNoFiles) || !strings.Contains(c.err.Error(), want) || len(c.connectors) > 0 {
			t.Errorf("%+v, want %s", c, want)
		}
	}
}

func TestTheVersionDoesNotDependOnSecrets(t *testing.T) {
	t.Parallel()
	a := read(fill(t, t.TempDir(), "a.yaml", "topics: a\nsilver.columns.mask.salt: one"))
	b := read(fill(t, t.TempDir(), "a.yaml", "topics: a\nsilver.columns.mask.salt: two"))
	if a.version != b.version || a.digest == b.digest {
		t.Errorf("%+v and %+v", a, b)
	}
}

// Kubernetes and git-sync replace a link, and then delete the former version. A read never mixes versions or misses a file.
func TestAtomicSwaps(t *testing.T) {
	t.Parallel()
	for link, below := range map[string]string{volumeData: "", "current": "current"} {
		root := t.TempDir()
		path := func(version int) string { return filepath.Join(root, fmt.Sprint("..", version)) }
		publish := func(version int) {
			text := fmt.Sprint("topics: t", version)
			fill(t, path(version), "a.yaml", text, "b.yaml", text, "c.yaml", "topics: '@t.txt'", "t.txt", fmt.Sprint("t", version))
			must(t, os.Symlink(filepath.Base(path(version)), filepath.Join(root, "..next")))
			must(t, os.Rename(filepath.Join(root, "..next"), filepath.Join(root, link)))
			must(t, os.RemoveAll(path(version-1)))
		}

		publish(0)
		must(t, os.Symlink(link+"/a.yaml", filepath.Join(root, "a.yaml"))) // Kubernetes adds the links of new files later.
		done := make(chan struct{})
		var reader sync.WaitGroup
		reader.Go(func() {
			for {
				c := read(filepath.Join(root, below))
				topics := map[string]bool{}
				for _, d := range c.connectors {
					topics[d.Config["topics"]] = true
				}

				whole := len(c.connectors) == 3 && len(topics) == 1
				if c.err == nil && !whole {
					t.Errorf("%s: %+v", link, c)
				}
				select {
				case <-done:
					return
				default:
				}
			}
		})

		for version := 1; version <= 200; version++ {
			publish(version)
		}
		close(done)
		reader.Wait()
		if c := read(filepath.Join(root, below)); len(c.connectors) != 3 || c.connectors[2].Config["topics"] != "t200" {
			t.Errorf("%s: %+v", link, c)
		}
	}
}
