package trace

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// Options configure an Exporter.
type Options struct {
	// Endpoint is the collector's address, http://host:4318; empty: taken from the environment.
	Endpoint string
	// Env returns the environment variables of OpenTelemetry.
	Env func(string) string
	// Attributes identify the program and the node: alternating names and values.
	Attributes []string
	Logger     *slog.Logger
}

// Exporter sends spans to a collector. Run is its goroutine.
type Exporter struct {
	url     string
	shown   string // url without a password in it
	headers map[string]string
	share   float64 // of the traces that are sent
	about   []attribute
	log     *slog.Logger
	spans   chan Span
	lost    atomic.Int64
	client  http.Client
	warned  time.Time // when the log last heard that spans were lost; Run's
}

const (
	queued       = 4096
	maxSpans     = 512 // in one request
	sendInterval = 2 * time.Second
	sendLimit    = 10 * time.Second
	lastLimit    = 3 * time.Second // for the rest at the end, since a node that stops does not wait for a collector
)

// NewExporter returns an Exporter, or nil if neither the endpoint nor the environment names a collector.
func NewExporter(o Options) (*Exporter, error) {
	at := o.Endpoint
	if at == "" {
		at = o.Env("OTEL_EXPORTER_OTLP_ENDPOINT")
	}
	if at != "" {
		at = strings.TrimSuffix(at, "/") + "/v1/traces"
	}
	if own := o.Env("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"); own != "" && o.Endpoint == "" {
		at = own
	}
	if at == "" || strings.EqualFold(o.Env("OTEL_SDK_DISABLED"), "true") || (o.Endpoint == "" && o.Env("OTEL_TRACES_EXPORTER") == "none") {
		return nil, nil
	}

	u, err := url.Parse(at)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
		return nil, errors.New("the trace collector must be an address such as http://localhost:4318 (otel.endpoint, " +
			"OTEL_EXPORTER_OTLP_ENDPOINT)")
	}

	e := &Exporter{
		url:    at,
		shown:  u.Redacted(),
		share:  1,
		log:    o.Logger,
		spans:  make(chan Span, queued),
		client: http.Client{Timeout: sendLimit},
	}
	e.headers = maps.Collect(pairs(cmp.Or(o.Env("OTEL_EXPORTER_OTLP_TRACES_HEADERS"), o.Env("OTEL_EXPORTER_OTLP_HEADERS"))))

	switch kind := o.Env("OTEL_TRACES_SAMPLER"); {
	case strings.HasSuffix(kind, "always_off"):
		return nil, nil
	case strings.HasSuffix(kind, "traceidratio"):
		e.share, err = strconv.ParseFloat(o.Env("OTEL_TRACES_SAMPLER_ARG"), 64)
		if err != nil || e.share < 0 || e.share > 1 {
			return nil, errors.New("OTEL_TRACES_SAMPLER_ARG must be the fraction of traces to send, from 0 to 1")
		}
	}

	about := map[string]string{"service.name": "sluice"}
	for i := 0; i+1 < len(o.Attributes); i += 2 {
		about[o.Attributes[i]] = o.Attributes[i+1]
	}

	maps.Insert(about, pairs(o.Env("OTEL_RESOURCE_ATTRIBUTES")))
	about["service.name"] = cmp.Or(o.Env("OTEL_SERVICE_NAME"), about["service.name"])
	for _, name := range slices.Sorted(maps.Keys(about)) {
		e.about = append(e.about, attributeOf(name, about[name]))
	}
	return e, nil
}

// pairs returns the names and values of a list such as a=1,b=x%20y. As in W3C Baggage, a plus sign stands for itself; so
// does a percent sign that begins no escape.
func pairs(list string) iter.Seq2[string, string] {
	plain := func(s string) string {
		s = strings.TrimSpace(s)
		if t, err := url.PathUnescape(s); err == nil {
			return t
		}
		return s
	}

	return func(yield func(string, string) bool) {
		for pair := range strings.SplitSeq(list, ",") {
			if k, v, ok := strings.Cut(pair, "="); ok && plain(k) != "" && !yield(plain(k), plain(v)) {
				return
			}
		}
	}
}

func (e *Exporter) add(s Span) {
	if float64(binary.BigEndian.Uint64(s.Trace[8:]))/math.MaxUint64 > e.share {
		return
	}
	select {
	case e.spans <- s:
	default:
		e.lost.Add(1)
	}
}

// Run sends spans until ctx ends, and then the rest. If a collector does not answer, spans are lost, but nothing is
// delayed.
func (e *Exporter) Run(ctx context.Context) error {
	tick := time.NewTicker(sendInterval)
	defer tick.Stop()
	defer e.client.CloseIdleConnections()
	in, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(lastLimit, cancel) })() // also for the request in progress

	for {
		select {
		case <-tick.C:
			e.sendAll(in)
		case <-ctx.Done():
			e.sendAll(in)
			return nil
		}
	}
}

// sendAll sends the waiting spans until there are none or the collector refuses.
func (e *Exporter) sendAll(ctx context.Context) {
	for batch := e.waiting(); len(batch) > 0; batch = e.waiting() {
		err := e.send(ctx, batch)
		if err == nil {
			continue
		}

		e.lost.Add(int64(len(batch)))
		if time.Since(e.warned) > time.Minute {
			e.warned = time.Now()
			e.log.Warn("cannot send traces; tasks are not affected", "collector", e.shown, "error", err, "lost", e.lost.Load())
		}
		return
	}
}

func (e *Exporter) waiting() []Span {
	var out []Span
	for len(out) < maxSpans {
		select {
		case s := <-e.spans:
			out = append(out, s)
		default:
			return out
		}
	}

	return out
}

type value struct {
	Text  *string `json:"stringValue,omitempty"`
	Whole *string `json:"intValue,omitempty"` // 64 bits are text in JSON
}

type attribute struct {
	Key   string `json:"key"`
	Value value  `json:"value"`
}

func attributeOf(key string, v any) attribute {
	text := fmt.Sprint(v)
	switch v.(type) {
	case int, int64:
		return attribute{key, value{Whole: &text}}
	}
	return attribute{key, value{Text: &text}}
}

type status struct {
	Code int `json:"code"`
}

type spanJSON struct {
	Trace      string      `json:"traceId"`
	Span       string      `json:"spanId"`
	Parent     string      `json:"parentSpanId,omitempty"`
	Name       string      `json:"name"`
	Kind       int         `json:"kind"`
	Start      string      `json:"startTimeUnixNano"`
	End        string      `json:"endTimeUnixNano"`
	Attributes []attribute `json:"attributes,omitempty"`
	Status     *status     `json:"status,omitempty"`
}

func (e *Exporter) send(ctx context.Context, batch []Span) error {
	spans := make([]spanJSON, len(batch))
	for i, s := range batch {
		j := spanJSON{
			Trace: hex.EncodeToString(s.Trace[:]),
			Span:  hex.EncodeToString(s.Context.Span[:]),
			Name:  s.Name,
			Kind: max(s.Kind,
				Internal),
			Start: strconv.FormatInt(s.Start.UnixNano(), 10),
			End:   strconv.FormatInt(s.End.UnixNano(), 10),
		}
		if s.Parent != ([8]byte{}) {
			j.Parent = hex.EncodeToString(s.Parent[:])
		}

		for k := 0; k+1 < len(s.Attributes); k += 2 {
			j.Attributes = append(j.Attributes, attributeOf(fmt.Sprint(s.Attributes[k]), s.Attributes[k+1]))
		}
		if s.Failed {
			j.Status = &status{Code: 2}
		}
		spans[i] = j
	}

	type object = map[string]any
	body, err := json.Marshal(object{"resourceSpans": []object{{
		"resource":   object{"attributes": e.about},
		"scopeSpans": []object{{"scope": object{"name": "sluice"}, "spans": spans}},
	}}})
	if err != nil {
		return err
	}

	r, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url, bytes.NewReader(body))
	if err != nil {
		return err
	}

	for k, v := range e.headers {
		r.Header.Set(k, v)
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := e.client.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 64<<10)) // allows the connection to be reused
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("the collector answers %s", resp.Status)
	}
	return nil
}
