//go:build crashhooks

package scribble

const crashHooks = true
