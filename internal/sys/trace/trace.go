package trace

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Context identifies a span and its trace. The zero value identifies none.
type Context struct {
	Trace [16]byte
	Span  [8]byte
}

// Of names the span of the commit that made a version of a table, given by its URL.
func Of(table string, version int64) Context {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64([]byte(table+"\x00"), uint64(version)))
	var c Context
	copy(c.Trace[:], sum[:16])
	copy(c.Span[:], sum[16:])
	return c
}

// New returns a new span in the trace of parent, or in a new trace.
func New(parent Context) Context {
	c := Context{Trace: parent.Trace}
	if c.Trace == ([16]byte{}) {
		_, _ = rand.Read(c.Trace[:]) // it never fails
	}
	_, _ = rand.Read(c.Span[:])
	return c
}

// Parse parses the header traceparent, in which a caller identifies its span. It returns the zero Context if the header
// is invalid.
func Parse(header string) Context {
	parts := strings.Split(header, "-")
	var c Context
	if len(parts) < 4 || len(parts[1]) != 32 || len(parts[2]) != 16 {
		return Context{}
	}
	if _, err := hex.Decode(c.Trace[:], []byte(parts[1])); err != nil {
		return Context{}
	}
	if _, err := hex.Decode(c.Span[:], []byte(parts[2])); err != nil {
		return Context{}
	}
	return c
}

// Kinds of spans.
const (
	Internal = 1
	Server   = 2
)

// Span is something that took time.
type Span struct {
	Context
	Parent     [8]byte
	Name       string
	Kind       int // 0: Internal
	Start, End time.Time
	Failed     bool
	// Attributes are names, each with its value: a string, an int or an int64. No secrets, and no rows.
	Attributes []any
}

var used atomic.Pointer[Exporter]

// Use sets the exporter for recorded spans; nil stops recording.
func Use(e *Exporter) { used.Store(e) }

// On reports whether spans are recorded. If not, there is no need to create any.
func On() bool { return used.Load() != nil }

// Record hands a span to the exporter. It never waits.
func Record(s Span) {
	if e := used.Load(); e != nil {
		e.add(s)
	}
}

// Phase is a part of a span.
type Phase struct {
	Name string
	Took time.Duration
}

// Phases records consecutive parts of a span, starting at a time. It omits those that took no time.
func Phases(of Context, start time.Time, parts ...Phase) {
	for _, p := range parts {
		if p.Took <= 0 {
			continue
		}
		end := start.Add(p.Took)
		Record(Span{Context: New(of), Parent: of.Span, Name: p.Name, Start: start, End: end})
		start = end
	}
}

// remembered has the spans of this process's newest commits whose ids cannot be derived from table and version alone.
var remembered struct {
	sync.Mutex
	spans map[string]Context
	order []string
}

const maxRemembered = 1000

func keyOf(table string, version int64) string {
	return table + "\x00" + strconv.FormatInt(version, 10)
}

// Remember records which span has created a version of a table, for later steps.
func Remember(table string, version int64, is Context) {
	r := &remembered
	r.Lock()
	defer r.Unlock()

	if r.spans == nil {
		r.spans = map[string]Context{}
	}
	k := keyOf(table, version)
	if _, ok := r.spans[k]; !ok {
		r.order = append(r.order, k)
	}

	r.spans[k] = is
	if len(r.order) > maxRemembered {
		delete(r.spans, r.order[0])
		r.order = r.order[1:]
	}
}

// Made returns the span that has created a version of a table, or none if another node has created it.
func Made(table string, version int64) Context {
	remembered.Lock()
	defer remembered.Unlock()
	return remembered.spans[keyOf(table, version)]
}
