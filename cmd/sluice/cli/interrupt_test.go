package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestAnInterruptedRequestDoesNotBlameTheNode(t *testing.T) {
	t.Parallel()
	text := silenceError{"http://node", context.Canceled}.Error()
	if !strings.Contains(text, "interrupted") || strings.Contains(text, "--url") {
		t.Error(text)
	}
}

func TestOnlyACanceledRequestCountsAsInterrupted(t *testing.T) {
	t.Parallel()

	r := expect.Must((&app{url: newScriptedNode(nil).listen(t)}).client())
	interrupted, interrupt := context.WithCancelCause(t.Context())
	interrupt(errors.New("a signal"))
	_, err := r.do(interrupted, "GET", "/", nil, nil)
	expect.Error(t, err, "the command was interrupted")

	late, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	_, err = r.do(late, "GET", "/", nil, nil)
	wantParts(t, fmt.Sprint(err), r.base, "!interrupted")
}
