package memshare

import "sync/atomic"

// commandUploads is the size of the pool of uploads in a process that has no memory limit, such as `sluice backup`.
const commandUploads = 64 << 20

var uploads atomic.Pointer[Pool]

func init() { uploads.Store(NewPool(commandUploads)) }

// LimitUploads gives all uploads of this process their share of a memory limit.
func LimitUploads(limit int64) { uploads.Store(NewPool(Uploads.Of(limit))) }

// UploadPool returns the memory that all uploads of this process share.
func UploadPool() *Pool { return uploads.Load() }

// ReserveUploads takes memory for up to most parts from UploadPool, and returns how many parts the caller may hold. That is at least one:
// a merge writes several files at once, so an upload that waited for memory could wait for its own caller.
func ReserveUploads(most int, partBytes int64) (parts int, release func()) {
	var grants []Grant
	for range most {
		if grant, ok := UploadPool().TryReserve(partBytes); ok {
			grants = append(grants, grant)
		}
	}

	return max(len(grants), 1), func() {
		for _, grant := range grants {
			grant.Release()
		}
	}
}
