// Package reload keeps a value that is parsed from files, such as a TLS configuration, up to date.
package reload

import (
	"crypto/sha256"
	"log/slog"
	"os"
	"slices"
	"sync"
)

// Value is the most recent valid result of parsing some files. It is safe for concurrent use.
type Value[T any] struct {
	paths []string
	load  func() (T, error)

	mu       sync.Mutex
	current  T
	loaded   []digest // of the files that current was parsed from
	rejected []digest // of the files whose error was logged last
}

type digest = [sha256.Size]byte

// New calls load, which parses the files at paths, and returns its error if it fails.
func New[T any](load func() (T, error), paths ...string) (*Value[T], error) {
	loaded := digests(paths)
	first, err := load()
	if err != nil {
		return nil, err
	}
	return &Value[T]{paths: paths, load: load, current: first, loaded: loaded}, nil
}

// Get returns the value, after parsing the files again if their content has changed. While they are invalid, as they are between
// writing a certificate and writing its key, Get returns the previous value. It logs each change once.
func (v *Value[T]) Get(log *slog.Logger) T {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := digests(v.paths)
	if slices.Equal(now, v.loaded) {
		return v.current
	}

	// Rejected files are tried again, because a certificate can become valid as time passes.
	next, err := v.load()
	if err != nil {
		if !slices.Equal(now, v.rejected) {
			log.Error("the changed files are invalid, so their previous content stays in use", "files", v.paths, "error", err)
		}
		v.rejected = now
		return v.current
	}

	log.Info("reloaded the changed files", "files", v.paths)
	v.current = next
	v.loaded = now
	v.rejected = nil
	return next
}

// digests hashes the files, since a copy can have the size and the modification time of the file that it replaces. The digest of an
// unreadable file is zero.
func digests(paths []string) []digest {
	out := make([]digest, len(paths))
	for i, path := range paths {
		if content, err := os.ReadFile(path); err == nil {
			out[i] = sha256.Sum256(content)
		}
	}
	return out
}
