package node

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
)

// inFlight wraps the lake of a process that a kill test suspends in the middle of a commit. The commit reaches the
// store however long the process is suspended, like a request that is already on the network. The answer of the table's
// log is logged. Its phases are bronze-in-flight and silver-in-flight, for tables at the default paths.
func (n *Node) inFlight(b objstore.Bucket) objstore.Bucket {
	return middleware.Wrap(b, middleware.PutIfAbsent, func(ctx context.Context, r middleware.Request, next func() error) error {
		table, _, isCommit := r.Commit()
		// A compaction moves no progress: it meets no refusal that a zombie does.
		if !isCommit || strings.Contains(table, "_dead_letters") || !bytes.Contains(r.Data, []byte(`{"txn":`)) {
			return next()
		}

		layer, _, _ := strings.Cut(table, "/")
		before := time.Now()
		n.o.Crash(layer + "-in-flight")
		if time.Since(before) < time.Second {
			return next()
		}

		err := b.PutIfAbsent(context.WithoutCancel(ctx), r.Key, r.Data)
		refused := errors.Is(err, objstore.ErrExists)
		n.log.Warn("a commit was in flight while this process was paused", "key", r.Key, "refused", refused, "error", err)
		return err
	})
}
