//go:build real

package pages

import (
	"net/http"
	"time"
)

// longest limits each wait.
const longest = time.Minute

// answers reports whether a node serves its REST address.
func answers(rest string) bool {
	resp, err := http.Get("http://" + rest + "/healthz")
	if err != nil {
		return false
	}
	return resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}
