package reverify

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// historyVersion is the version of the stored object. Members are only added; testdata/history-v1.json has an example of each.
const historyVersion = 1

// history has the last verification of each table that one sink merges from one source. It is stored in the sink's lake.
type history struct {
	Version int    `json:"version"`
	Source  string `json:"source"`
	Sink    string `json:"sink"`
	// RestUntilMs is the end of the pause after the last comparison.
	RestUntilMs int64             `json:"rest_until_ms,omitempty"`
	Tables      map[string]record `json:"tables"`
	// IsScheduled means that the tables have been verified in the background. Releases before 0.13 did not record that.
	IsScheduled bool `json:"scheduled,omitempty"`

	lake    objstore.Bucket
	lakeURL string
	unsaved bool
}

// record is the state of one table.
type record struct {
	// SinceMs is when the current interval began: at the last verification, or when the table was first seen.
	SinceMs    int64           `json:"since_ms"`
	VerifiedMs int64           `json:"verified_ms,omitempty"`
	Outcome    capture.Outcome `json:"outcome,omitempty"`
	Detail     string          `json:"detail,omitempty"`
	// Unrepaired is the reason why a difference stays, and Remains the fingerprint of the one that the last copy has left.
	Unrepaired string `json:"unrepaired,omitempty"`
	Remains    string `json:"remains,omitempty"`
	// Patched means that the repair in progress has sent only the rows that differed, so that a copy is still worth trying.
	Patched bool `json:"patched,omitempty"`
	// Failures counts the attempts that have failed in a row. The last one failed at FailedMs, with Error.
	Failures int    `json:"failures,omitempty"`
	FailedMs int64  `json:"failed_ms,omitempty"`
	Error    string `json:"error,omitempty"`
}

// maxFailures is the count at which the pause after a failure is longer than a year.
const maxFailures = 17

// due returns when the table is verified next.
func (r record) due(interval time.Duration) int64 {
	switch {
	case r.Failures > 0:
		return r.FailedMs + min(interval, firstRetry<<(min(r.Failures, maxFailures)-1)).Milliseconds()
	case r.Outcome == capture.OutcomeRepairing:
		return 0
	}
	return r.SinceMs + interval.Milliseconds()
}

func (r *record) setOutcome(outcome capture.Outcome, detail string) {
	r.VerifiedMs = time.Now().UnixMilli()
	r.Outcome = outcome
	r.Detail = detail
	r.Patched = false
	r.Failures = 0
	r.FailedMs = 0
	r.Error = ""
}

func (r *record) setEqual() {
	if r.Outcome == capture.OutcomeRepairing {
		r.setOutcome(capture.OutcomeRepaired, r.Detail)
	} else {
		r.setOutcome(capture.OutcomeEqual, "")
	}
	r.SinceMs = r.VerifiedMs
	r.Unrepaired = ""
	r.Remains = ""
}

func (r *record) fail(err error) {
	r.Failures++
	if errors.Is(err, ErrTooSlow) {
		r.Failures = maxFailures
	}
	r.FailedMs = time.Now().UnixMilli()
	r.Error = err.Error()
}

// worseThan reports whether a user should see r rather than other: a difference comes first, and then the older verification.
func (r record) worseThan(other *record) bool {
	order := []capture.Outcome{capture.OutcomeRepairing, capture.OutcomeDiffers}
	if a, b := slices.Index(order, r.Outcome), slices.Index(order, other.Outcome); a != b {
		return a > b
	}
	return r.VerifiedMs < other.VerifiedMs
}

// change applies a function to the record of a table, which it creates if necessary.
func (h *history) change(table string, f func(*record)) {
	r, ok := h.Tables[table]
	if !ok {
		r.SinceMs = time.Now().UnixMilli()
	}
	f(&r)
	h.Tables[table] = r
	h.unsaved = true
}

// keepOnly forgets all other tables. With add, the first interval of a new table begins now, since it has just been copied.
func (h *history) keepOnly(tables []capture.TableStatus, add bool) {
	names := map[string]bool{}
	for _, t := range tables {
		names[t.Name] = true
		if _, known := h.Tables[t.Name]; !known && add {
			h.change(t.Name, func(*record) {})
		}
	}

	before := len(h.Tables)
	maps.DeleteFunc(h.Tables, func(name string, _ record) bool { return !names[name] })
	h.unsaved = h.unsaved || len(h.Tables) < before
}

// beginSchedule starts the first interval of all tables now, unless that was done before. A comparison that a user asked for long ago must
// not make a table due as soon as an upgrade turns the schedule on.
func (h *history) beginSchedule() {
	if h.IsScheduled {
		return
	}

	h.IsScheduled = true
	for name := range h.Tables {
		h.change(name, func(r *record) { r.SinceMs = time.Now().UnixMilli() })
	}
}

// key returns the name of the object. It is a hash, since the names of connectors may contain any character.
func (h *history) key() string {
	sum := sha256.Sum256([]byte(h.Source + "\x00" + h.Sink))
	return fmt.Sprintf("%s%x.json", lakeformat.Verified, sum[:8])
}

// load returns the history of a sink. It reads the lake only the first time.
func (s *Schedule) load(ctx context.Context, sink *config.Sink) (*history, error) {
	s.storing.Lock()
	defer s.storing.Unlock()
	var h *history
	s.update(func() { h = s.histories[sink.Name] })
	if h != nil && h.lakeURL == sink.LakeURL {
		return h, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	lake, err := s.Source.Lake(ctx, sink.LakeURL)
	if err != nil {
		return nil, err
	}
	h = &history{Version: historyVersion, Source: s.Options.Name, Sink: sink.Name, lake: lake, lakeURL: sink.LakeURL}
	data, err := lake.Get(ctx, h.key())
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, err
	}

	var stored history
	damage := json.Unmarshal(data, &stored)
	switch {
	case err != nil:
	case stored.Version > historyVersion:
		return nil, fmt.Errorf("a newer release has written %s (version %d): upgrade this node", h.key(), stored.Version)
	case damage != nil:
		s.Log.Warn("the times of the last verifications are damaged, so the schedule starts again", "object", h.key(), "error", damage)
	default:
		h.RestUntilMs = stored.RestUntilMs
		h.Tables = stored.Tables
		h.IsScheduled = stored.IsScheduled
	}

	if h.Tables == nil {
		h.Tables = map[string]record{}
	}

	s.update(func() {
		if s.histories == nil {
			s.histories = map[string]*history{}
		}
		s.histories[sink.Name] = h
	})
	return h, nil
}

// saveAll writes the histories that have changed. One that cannot be written is tried again at the next call.
func (s *Schedule) saveAll(ctx context.Context) {
	s.storing.Lock()
	defer s.storing.Unlock()

	changed := map[*history][]byte{}
	s.update(func() {
		for _, h := range s.histories {
			if h.unsaved {
				changed[h], _ = json.Marshal(h) // it has only texts and numbers
				h.unsaved = false
			}
		}
	})

	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	for h, data := range changed {
		if err := h.lake.Put(limited, h.key(), data); err != nil {
			s.warn(ctx, "the times of the last verifications cannot be stored", "sink", h.Sink, "error", err)
			s.update(func() { h.unsaved = true })
		}
	}
}
