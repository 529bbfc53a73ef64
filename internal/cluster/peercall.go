package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// This file carries the requests that nodes send to each other's workers. cmd/sluice/node/calls.go lists them.
//
// A request is a JSON object, and its call is named by a field that no other request has. Releases up to 0.11 only look at the first
// field, so that one must stay first. Fields of requests and answers are only added.

// ErrUnknownCall means that a node lacks a call, usually because it runs an earlier release. Errors cross the network as text, and all
// releases use these words, so they must not change.
var ErrUnknownCall = errors.New("the request cannot be read")

// Caller delivers a request to a node.
type Caller interface {
	Ask(ctx context.Context, node string, body []byte) ([]byte, error)
}

// Call sends a request to a node, which may be this one, and returns its answer.
func Call[Answer any](ctx context.Context, cluster Caller, node string, request any) (answer Answer, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return answer, err
	}

	body, err = cluster.Ask(ctx, node, body)
	if err != nil && strings.Contains(err.Error(), ErrUnknownCall.Error()) {
		return answer, fmt.Errorf("node %s: %w", node, ErrUnknownCall)
	}
	if err != nil {
		return answer, err
	}

	if err := json.Unmarshal(body, &answer); err != nil {
		return answer, fmt.Errorf("read the answer of node %s: %w", node, err)
	}
	return answer, nil
}

// CallHandler answers the requests of one call.
type CallHandler func(ctx context.Context, body []byte) ([]byte, error)

// HandleCall returns a Handler that decodes a request for a function, and encodes its answer.
func HandleCall[Request, Answer any](serve func(context.Context, Request) (Answer, error)) CallHandler {
	return func(ctx context.Context, body []byte) ([]byte, error) {
		var request Request
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrUnknownCall, err)
		}

		answer, err := serve(ctx, request)
		if err != nil {
			return nil, err
		}
		return json.Marshal(answer)
	}
}

// CallHandlers has the Handler of each call, by the field that names it.
type CallHandlers map[string]CallHandler

// Answer passes a request to its Handler.
func (h CallHandlers) Answer(ctx context.Context, body []byte) ([]byte, error) {
	fields := json.NewDecoder(bytes.NewReader(body))
	_, err := fields.Token() // the opening brace
	for err == nil && fields.More() {
		token, _ := fields.Token() // Decode reports the error.
		if name, ok := token.(string); ok && h[name] != nil {
			return h[name](ctx, body)
		}
		err = fields.Decode(new(json.RawMessage))
	}

	return nil, ErrUnknownCall
}
