// Package testhook lets a test give a process its own network, lakes and databases. Simulated time cannot pass while a goroutine waits for
// a real socket, and a simulated crash must cut off one process and not the others.
//
// The stand-ins travel in the context, so the layers in between need no options for them. Each is known by its type: Listen, Dial,
// capture.Opener, memshare.IndexLimit, memshare.CloseAtOnce, and the type of stores.Open.
package testhook

import (
	"context"
	"net"
)

// Listen stands in for net.Listen.
type Listen = func(network, address string) (net.Listener, error)

// Dial stands in for net.Dialer.DialContext.
type Dial = func(ctx context.Context, network, address string) (net.Conn, error)

// CommandVersion is the version of commands that a node reports. With that of an earlier release, its cluster is in a rolling upgrade.
type CommandVersion uint32

type key[T any] struct{}

// With returns a context that has a stand-in for values of type T. Only tests call it.
func With[T any](ctx context.Context, standIn T) context.Context {
	return context.WithValue(ctx, key[T]{}, standIn)
}

// Or returns the stand-in of type T that ctx has, or else actual.
func Or[T any](ctx context.Context, actual T) T {
	if standIn, ok := ctx.Value(key[T]{}).(T); ok {
		return standIn
	}
	return actual
}
