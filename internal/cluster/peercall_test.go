package cluster

import (
	"context"
	"errors"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// remote is a node whose errors arrive as text.
type remote struct{ CallHandlers }

func (r remote) Ask(ctx context.Context, _ string, body []byte) ([]byte, error) {
	out, err := r.Answer(ctx, body)
	if err != nil {
		return nil, errors.New(err.Error())
	}
	return out, nil
}

type doubling struct {
	Note   []string `json:"note"`
	Number int      `json:"double"`
}

var doubler = remote{CallHandlers{"double": HandleCall(func(_ context.Context, q doubling) (int, error) {
	if q.Number < 0 {
		return 0, errors.New("it is negative")
	}
	return 2 * q.Number, nil
})}}

func TestARequestIsRoutedByAFieldInAnyPlace(t *testing.T) {
	expect.Equal(t, expect.Must(Call[int](t.Context(), doubler, "n1", doubling{Note: []string{"a"}, Number: 21})), 42)

	_, err := Call[int](t.Context(), doubler, "n1", doubling{Number: -1})
	expect.Error(t, err, "it is negative")
	expect.Equal(t, errors.Is(err, ErrUnknownCall), false)

	_, err = Call[string](t.Context(), doubler, "n1", doubling{})
	expect.Error(t, err, "read the answer of node n1")
}

func TestUnknownRequestsHaveOneError(t *testing.T) {
	_, err := Call[int](t.Context(), doubler, "n1", map[string]any{"halve": map[string]int{"double": 1}})
	expect.ErrorIs(t, err, ErrUnknownCall)

	for _, body := range []string{``, `{}`, `{"note":`, `[1,2]`, `{"double":"x"}`, `{,}`} {
		_, err := doubler.Answer(t.Context(), []byte(body))
		expect.Error(t, err, "the request cannot be read", body) // Released nodes look for these words.
	}
}
