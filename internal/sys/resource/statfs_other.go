//go:build !linux && !darwin

package resource

import "errors"

func statfs(string) (Usage, error) { return Usage{}, errors.ErrUnsupported }
