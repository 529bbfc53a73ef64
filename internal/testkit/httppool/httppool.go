// Package httppool keeps parallel tests from closing each other's HTTP connections.
//
// Closing an httptest.Server closes all idle connections of http.DefaultTransport. A connection whose answer has no body, such as a 204,
// counts as idle just before the caller gets that answer. A request to any other server can therefore fail.
package httppool

import "net/http"

// Protect makes http.DefaultTransport keep its plain HTTP connections in a pool that httptest does not close. Call it once, in TestMain.
func Protect() {
	transport := http.DefaultTransport.(*http.Transport)
	transport.RegisterProtocol("http", transport.Clone())
}
