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
