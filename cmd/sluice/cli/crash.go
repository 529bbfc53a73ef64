//go:build crashhooks

package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/sys/poison"
	"sluice.io/sluice/internal/sys/testhook"
)

// Only this package has files with the tag crashhooks, so that all others are compiled once for both binaries.
func init() { poison.Enable() }

// crashHook returns the hook that the kill tests ask for, or nil. SLUICE_CRASH_AT=phase:n kills the process with
// SIGKILL, and SLUICE_STOP_AT=phase:n suspends it once with SIGSTOP.
func crashHook(environ []string) (func(phase string), error) {
	if spec := lookup(environ, "SLUICE_CRASH_AT"); spec != "" {
		return crashAt(spec, syscall.SIGKILL)
	}
	if spec := lookup(environ, "SLUICE_STOP_AT"); spec != "" {
		return crashAt(spec, syscall.SIGSTOP)
	}
	return nil, nil
}

// withTestLimits returns a context in which each key index has the bytes of memory that SLUICE_INDEX_BYTES names, if it is set.
// Tables are then also closed after each merge.
func withTestLimits(ctx context.Context, environ []string) context.Context {
	bytes, err := strconv.ParseInt(lookup(environ, "SLUICE_INDEX_BYTES"), 10, 64)
	if err != nil {
		return ctx
	}
	ctx = testhook.With[memshare.CloseAtOnce](ctx, func() {})
	return testhook.With[memshare.IndexLimit](ctx, func() int64 { return bytes })
}

// crashAt returns a hook that sends a signal to this process when a commit reaches a phase for the n-th time.
func crashAt(spec string, signal syscall.Signal) (func(string), error) {
	phase, times, _ := strings.Cut(spec, ":")
	n := 1
	if times != "" {
		var err error
		n, err = strconv.Atoi(times)
		if err != nil {
			return nil, fmt.Errorf("SLUICE_CRASH_AT or SLUICE_STOP_AT is %q: use phase:times", spec)
		}
	}

	var mu sync.Mutex
	return func(at string) {
		mu.Lock()
		defer mu.Unlock()

		if at != phase {
			return
		}
		n--

		switch {
		case n > 0:
		case signal == syscall.SIGKILL:
			_ = syscall.Kill(syscall.Getpid(), signal)
			select {}
		case n == 0:
			_ = syscall.Kill(syscall.Getpid(), signal)
			time.Sleep(100 * time.Millisecond) // by then all threads have stopped; SIGCONT ends it
		}
	}, nil
}
