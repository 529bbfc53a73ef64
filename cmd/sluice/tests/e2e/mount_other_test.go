//go:build !linux

package e2e

import "errors"

func mountMemory(_, _ string) error { return errors.ErrUnsupported }

func unmount(string) error { return errors.ErrUnsupported }
