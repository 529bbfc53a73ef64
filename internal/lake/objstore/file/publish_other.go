//go:build !linux

package file

import "os"

// publish renames temp to path if no such file exists.
func publish(temp, path string) error { return os.Link(temp, path) }
