//go:build !linux

package localuser

import "errors"

func owner(_, _ string) (int, error) { return 0, errors.ErrUnsupported }
