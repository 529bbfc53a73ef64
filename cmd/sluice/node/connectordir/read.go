package connectordir

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"sluice.io/sluice/cmd/sluice/node/connectorfile"
	"sluice.io/sluice/connectors/config"
)

const (
	// maxFileBytes keeps a stray file from using up the node's memory.
	maxFileBytes = 16 << 20
	// volumeData is the link through which Kubernetes replaces all files of a ConfigMap at once.
	volumeData = "..data"
	// versionDigits is the length of a version as people see it.
	versionDigits = 12
)

var errNoFiles = errors.New("has no connector files")

// contents is what a directory contained at one time.
type contents struct {
	connectors []connectorfile.Definition
	// skipped are the YAML files that are not about connectors, and the Kubernetes lists without items.
	skipped []string
	// err wraps errNoFiles if the directory is missing or empty. With any error, the other fields are empty.
	err error
	// digest is what nodes compare. version is what people see, so it does not depend on literal secrets.
	digest, version string
}

// read reads a directory. Kubernetes and git-sync publish a version by replacing a link, and then delete the former version. So all files
// are read from the link's target, which must still be the target afterwards.
func read(dir string) contents {
	for range 3 {
		target, err := resolve(dir)
		if errors.Is(err, fs.ErrNotExist) {
			return contents{err: fmt.Errorf("%s does not exist, so it %w", dir, errNoFiles)}
		}
		if err != nil {
			return contents{err: err}
		}

		c, err := readFiles(target)
		if after, _ := resolve(dir); after != target {
			continue
		}
		if errors.Is(err, errNoFiles) {
			err = fmt.Errorf("%s %w", dir, err)
		}
		c.err = err
		return c
	}

	return contents{err: fmt.Errorf("%s keeps changing while it is read", dir)}
}

// resolve returns the absolute path, without links, of the directory that contains the files.
func resolve(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if _, err := os.Lstat(filepath.Join(dir, volumeData)); err == nil {
		dir = filepath.Join(dir, volumeData)
	}
	return filepath.EvalSymlinks(dir)
}

func readFiles(dir string) (contents, error) {
	names, err := connectorfile.List(dir)
	if err != nil {
		return contents{}, err
	}

	var c contents
	for _, name := range names {
		raw, err := readFile(filepath.Join(dir, name))
		if err != nil {
			return contents{}, fmt.Errorf("%s: %w", name, err)
		}
		if connectorfile.IsOtherYAML(name, raw) {
			c.skipped = append(c.skipped, name)
			continue
		}

		ofFile, err := connectorfile.ParseConfined(dir, name, raw)
		if err == nil {
			c.connectors, err = connectorfile.Append(c.connectors, ofFile)
		}
		if err != nil {
			return contents{}, err
		}
		if len(ofFile) == 0 && !connectorfile.IsPlainEmptyList(name, raw) {
			c.skipped = append(c.skipped, name)
		}
	}

	if len(c.skipped) == len(names) {
		return contents{}, errNoFiles
	}
	c.digest = c.hash(func(_, value string) string { return value })
	c.version = c.hash(config.Hide)[:versionDigits]
	return c, nil
}

func readFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, errors.New("it is not a regular file: remove it")
	case info.Size() > maxFileBytes:
		return nil, fmt.Errorf("it is larger than %d MiB: split it", maxFileBytes>>20)
	}

	return os.ReadFile(path)
}

// hash returns a hash of what the files mean, regardless of their comments and their encoding. Nodes of different releases compare it.
func (c contents) hash(shown func(key, value string) string) string {
	h := sha256.New()
	for _, d := range c.connectors {
		fmt.Fprintf(h, "%q %q %q %q\n", d.From, d.Name, d.State, d.Initial)
		for _, key := range slices.Sorted(maps.Keys(d.Config)) {
			fmt.Fprintf(h, "%q=%q\n", key, shown(key, d.Config[key]))
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}

// equal reports whether two reads had the same result.
func (c contents) equal(other contents) bool {
	return c.digest == other.digest && slices.Equal(c.skipped, other.skipped) && fmt.Sprint(c.err) == fmt.Sprint(other.err)
}
