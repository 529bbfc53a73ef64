package blob

import (
	"net/http"
	"sync"
	"time"
)

// openRequests has the start of each request of this process that has no answer yet. Uploads are left out, since they may take any time.
var openRequests sync.Map

// noteOpen enters a request until the result is called.
func noteOpen(r *http.Request) (answered func()) {
	if r.Body == nil || r.Body == http.NoBody {
		openRequests.Store(r, time.Now())
	}
	return func() { openRequests.Delete(r) }
}

// SilentHost returns the address of a storage service that has left a request of this process unanswered for three seconds, or "".
func SilentHost() string {
	for r, began := range openRequests.Range {
		if time.Since(began.(time.Time)) >= 3*time.Second {
			return r.(*http.Request).URL.Host
		}
	}
	return ""
}
