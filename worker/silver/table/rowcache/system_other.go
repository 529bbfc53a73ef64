//go:build !linux

package rowcache

func isInMemory(string) bool { return false }

func openFilesLimit() int { return 1024 }
