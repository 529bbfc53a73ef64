package blob

import (
	"context"
	"fmt"
	"io"

	"sluice.io/sluice/internal/sys/guard"
)

// writer can cancel the upload, so that the object does not appear.
type writer struct {
	w      io.WriteCloser
	key    string
	cancel context.CancelFunc
	err    error
	done   bool
}

func (w *writer) Write(p []byte) (int, error) {
	if w.err != nil {
		return 0, w.err
	}
	n, err := w.w.Write(p)
	if err != nil {
		w.err = fmt.Errorf("write %s: %w", w.key, plain(err))
	}
	return n, w.err
}

func (w *writer) Close() error {
	if w.done {
		return nil
	}
	w.done = true
	defer w.cancel()

	if w.err != nil {
		w.cancel() // cancelling the context keeps the object from appearing
		_ = w.w.Close()
		return w.err
	}
	if err := w.w.Close(); err != nil {
		return fmt.Errorf("write %s: %w", w.key, plain(err))
	}
	return nil
}

// piped is an upload that reads from a pipe.
type piped struct {
	ctx  context.Context
	w    *io.PipeWriter
	done chan error
}

// newPiped starts an upload of what is written. Its goroutine ends with Close.
func newPiped(ctx context.Context, key string, upload func(context.Context, io.Reader) error) io.WriteCloser {
	ctx, cancel := context.WithCancel(ctx)
	r, w := io.Pipe()
	p := &piped{ctx: ctx, w: w, done: make(chan error, 1)}
	go func() {
		err := guard.Do(func() error { return upload(ctx, r) })
		r.CloseWithError(err) // unblocks a Write
		p.done <- err
	}()
	return &writer{w: p, key: key, cancel: cancel}
}

func (p *piped) Write(b []byte) (int, error) { return p.w.Write(b) }

func (p *piped) Close() error {
	p.w.CloseWithError(p.ctx.Err()) // nil: the object is complete
	return <-p.done
}
