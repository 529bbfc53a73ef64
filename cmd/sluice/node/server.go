package node

import (
	"context"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"sluice.io/sluice/internal/sys/localuser"
	"sluice.io/sluice/internal/sys/sendbuf"
)

// headerTime is the time that a client has for the headers of a request.
const headerTime = 10 * time.Second

type silentKey struct{}

// newServer returns the server for REST. A connection is closed unless its first request arrives within patience. With HTTP/2
// net/http would wait as long as for an idle one.
func newServer(h http.Handler, timeout time.Duration, errors *log.Logger) *http.Server {
	protocols := new(http.Protocols) // gRPC needs HTTP/2, even without TLS
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{
		Protocols:         protocols,
		ReadHeaderTimeout: timeout,
		IdleTimeout:       2 * time.Minute,
		ErrorLog:          errors,
		HTTP2:             &http.HTTP2Config{WriteByteTimeout: time.Minute},
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			sendbuf.Limit(c)
			silent := time.AfterFunc(2*timeout, func() { _ = c.Close() }) // TLS comes first; it may be closed already
			return context.WithValue(ctx, silentKey{}, sync.OnceValue(silent.Stop))
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if stop, ok := r.Context().Value(silentKey{}).(func() bool); ok {
				stop()
			}
			h.ServeHTTP(w, r)
		}),
	}
}

// checkUsers lets the API find out whether the user of a connection is admitted.
func checkUsers(server *http.Server) {
	prepare := server.ConnContext
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context { return localuser.WithConn(prepare(ctx, c), c) }
}
