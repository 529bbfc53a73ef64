package dev

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"sluice.io/sluice/cmd/sluice/node"
)

// endpoint is the REST API of a node, in this process or in another one.
type endpoint interface {
	URL() string
	Client() *http.Client
}

// awaitReady waits until the node has a leader, and has applied its Raft log.
func awaitReady(ctx context.Context, n *node.Node) error {
	select {
	case <-n.Ready():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// put sends something to a node that is ready.
func put(ctx context.Context, n endpoint, path, kind string, body []byte) error {
	_, err := send(ctx, n, http.MethodPut, path, kind, body)
	return err
}

// send is put for any method. It also returns the status of the answer, or 0.
func send(ctx context.Context, n endpoint, method, path, kind string, body []byte) (int, error) {
	req, err := http.NewRequestWithContext(ctx, method, n.URL()+path, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("Content-Type", kind)
	resp, err := n.Client().Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= 300 {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 4096))
		var refusal struct{ Message string }
		if json.Unmarshal(text, &refusal) == nil && refusal.Message != "" {
			return resp.StatusCode, errors.New(refusal.Message)
		}
		return resp.StatusCode, fmt.Errorf("%d %s: %s", resp.StatusCode, http.StatusText(resp.StatusCode), text)
	}
	return resp.StatusCode, nil
}

// get reads a resource of the node into v, and reports whether it could.
func get(ctx context.Context, n endpoint, path string, v any) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.URL()+path, nil)
	if err != nil {
		return false
	}
	resp, err := n.Client().Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK && json.NewDecoder(resp.Body).Decode(v) == nil
}
