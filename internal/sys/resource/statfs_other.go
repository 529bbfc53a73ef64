//go:build !linux && !darwin

package resource

import "errors"

func statfs(string) (DiskUsage, error) { return DiskUsage{}, errors.ErrUnsupported }
