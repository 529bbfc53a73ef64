// Package nodeclient calls the REST API of a node that this process has started. A node in this process is called directly, which works
// with any access control and any certificate.
package nodeclient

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

// Endpoint is the REST API of a node, in this process or in another one.
type Endpoint interface {
	URL() string
	Client() *http.Client
}

// AwaitReady waits until the node has a leader, and has applied its Raft log.
func AwaitReady(ctx context.Context, n *node.Node) error {
	select {
	case <-n.Ready():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Put sends something to a node that is ready.
func Put(ctx context.Context, n Endpoint, path, kind string, body []byte) error {
	_, err := Send(ctx, n, http.MethodPut, path, kind, body)
	return err
}

// Send is Put for any method. It also returns the status of the answer, or 0.
func Send(ctx context.Context, n Endpoint, method, path, kind string, body []byte) (int, error) {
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

// Get reads a resource of the node into v, and reports whether it could.
func Get(ctx context.Context, n Endpoint, path string, v any) bool {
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

// Register creates a connector through the REST API, like any user.
func Register(ctx context.Context, n Endpoint, name string, config map[string]string) error {
	body, err := json.Marshal(config)
	if err == nil {
		err = Put(ctx, n, "/connectors/"+name+"/config", "application/json", body)
	}
	if err != nil {
		return fmt.Errorf("register the connector %s: %w", name, err)
	}
	return nil
}
