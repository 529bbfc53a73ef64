package api

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/testkit/expect"
)

type listedActivity struct {
	events []apitypes.ActivityEvent
	err    error
}

func (l *listedActivity) Record(ctx context.Context, _ string, e activity.Event) {
	l.events = append(l.events, apitypes.ActivityEvent{By: activity.Caller(ctx), Text: e.Text})
}

func (l *listedActivity) List(context.Context, string) ([]apitypes.ActivityEvent, error) {
	return l.events, l.err
}

func TestTheActivityNamesTheCallerAndIsOnlyForReaders(t *testing.T) {
	t.Parallel()
	const path = "/sluice/v1/connectors/shop/activity"
	log := &listedActivity{}
	w := newWorld(t, func(o *Options) { o.Activity = log })
	w.server.Protect(protected(t, &strings.Builder{}).access, nil)
	w.cluster.enter("shop", map[string]string{"connector.class": "LakehouseSink", "topics": "t"}, cluster.TargetRunning)

	sent(w.server, "POST", "/connectors/shop/restart", "looks")
	sent(w.server, "POST", "/connectors/shop/restart", "works")
	expect.Equal(t, log.events, []apitypes.ActivityEvent{{By: "works", Text: "The connector was restarted"}})
	expect.Contains(t, sent(w.server, "GET", path, "looks").Body.String(), `"by":"works"`)
	expect.Equal(t, sent(w.server, "GET", path, "webshop").Code, http.StatusForbidden)

	log.err = errors.New("down")
	expect.Equal(t, sent(w.server, "GET", path, "looks").Code, http.StatusServiceUnavailable)
}
