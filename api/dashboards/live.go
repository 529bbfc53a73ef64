package dashboards

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"sluice.io/sluice/internal/sql"
)

const (
	// heartbeatInterval is the interval in which a silent stream shows that it is still open.
	heartbeatInterval = 15 * time.Second
	// maxViewers limits the number of open streams.
	maxViewers = 2000
)

// board is the first event for a page: the dashboard as this viewer sees it.
type board struct {
	Title string `json:"title"`
	Tiles []Tile `json:"tiles"`
	// Hidden is the number of tiles that the viewer may not see.
	Hidden int `json:"hidden"`
	// Range is the time range of this stream, and Seconds its length, or 0 for all.
	Range   string `json:"range"`
	Seconds int64  `json:"range_seconds"`
	// Ranged are the tiles whose queries have $from. The page applies the range to other charts over time.
	Ranged []int `json:"ranged,omitempty"`
	// Editable means that the viewer sees all tiles and may change the dashboard.
	Editable bool `json:"editable,omitempty"`
}

// tileEvent is the data of a tile. Rows are objects with the names of the columns.
type tileEvent struct {
	Tile    int      `json:"tile"`
	Columns []column `json:"columns,omitempty"`
	drawing
	// AgeMs is the age of the newest commit that the rows reflect at the time of sending. Only the clock of the node
	// matters for it.
	AgeMs *int64 `json:"age_ms,omitempty"`
	Error string `json:"error,omitempty"`
	rows  []byte // the member rows, encoded once for all viewers
}

// live sends a dashboard and the data of its tiles, until the request ends or the dashboard changes; in that case the
// page reconnects. With once=true, it ends after the current data of all tiles and the event that says which are stale.
func (h *Handler) live(w http.ResponseWriter, r *http.Request, name string) error {
	kept, err := h.o.Cluster.Dashboard(name)
	if err != nil {
		return err
	}
	if err := h.o.May(r, ""); err != nil {
		return refuse(http.StatusForbidden, "%s", err)
	}
	if h.viewers.Add(1) > maxViewers {
		h.viewers.Add(-1)
		return refuse(http.StatusServiceUnavailable, "%d pages are open on this node, which is the limit", maxViewers)
	}
	defer h.viewers.Add(-1)

	spec, err := stored(kept)
	if err != nil {
		return err
	}

	first := board{Title: spec.Title, Tiles: []Tile{}, Range: cmp.Or(r.URL.Query().Get("range"), spec.Range, "all")}
	first.Seconds, err = parseRange(first.Range)
	if err != nil {
		return refuse(http.StatusBadRequest, "%s", err)
	}
	out := stream{w: w, control: http.NewResponseController(w)}
	defer out.end()

	wake := make(chan struct{}, 1)
	var tiles []Tile
	var watches []*watch
	for _, t := range spec.Tiles {
		if h.hides(r, t) {
			first.Hidden++
			continue
		}
		text := t.query(startOf(first.Seconds))
		if text != t.SQL {
			first.Ranged = append(first.Ranged, len(tiles))
		}

		shown := t
		shown.SQL = ""
		first.Tiles = append(first.Tiles, shown)
		tiles = append(tiles, t)
		watched := h.hub.join(text, wake)
		defer h.hub.leave(watched, wake)

		watches = append(watches, watched)
	}

	first.Editable = first.Hidden == 0 && h.o.Operator != nil && h.o.Operator(r)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	if err := out.send("board", first, nil); err != nil {
		return err
	}

	sent := make([]*answer, len(tiles))
	var stale staleEvent
	beat := time.NewTicker(heartbeatInterval)
	defer beat.Stop()

	changed := time.NewTicker(2 * pollInterval)
	defer changed.Stop()

	once := r.URL.Query().Get("once") == "true"
	for {
		complete := !slices.ContainsFunc(watches, func(w *watch) bool { return !w.polled.Load() })
		for i, watched := range watches {
			a := h.hub.current(watched)
			if a == nil || a == sent[i] {
				continue
			}
			sent[i] = a
			e := eventOf(i, tiles[i], a)
			if err := out.send("tile", e, e.rows); err != nil {
				return err
			}
		}

		if once && complete {
			if err := out.send("stale", h.staleTiles(r, sent), nil); err != nil {
				return err
			}
			return out.control.Flush()
		}

		if err := out.control.Flush(); err != nil {
			return err
		}

		select {
		case <-wake:
		case <-changed.C:
			if now, err := h.o.Cluster.Dashboard(name); err != nil || now.Version != kept.Version {
				return nil
			}
			if now := h.staleTiles(r, sent); !now.equal(stale) {
				stale = now
				if err := out.send("stale", stale, nil); err != nil {
					return err
				}
			}
		case <-beat.C:
			if err := out.write(":\n\n"); err != nil {
				return err
			}
		case <-r.Context().Done():
			return nil
		}
	}
}

// hides reports whether a viewer may not read one of the tables of a tile.
func (h *Handler) hides(r *http.Request, t Tile) bool {
	tables, err := sql.Reads(t.query(anyStart))
	for _, table := range tables {
		if h.o.May(r, table) != nil {
			return true
		}
	}
	return err != nil
}

func eventOf(i int, t Tile, a *answer) tileEvent {
	e := tileEvent{Tile: i, Columns: a.columns, Error: a.fault, rows: a.rows}
	if !a.at.IsZero() {
		age := max(0, time.Since(a.at).Milliseconds())
		e.AgeMs = &age
	}
	if a.columns == nil {
		return e
	}

	var err error
	e.drawing, err = t.fit(a.columns)
	if err != nil {
		e.Error, e.rows = err.Error(), nil
	}
	return e
}

// stream writes server-sent events.
type stream struct {
	w       http.ResponseWriter
	control *http.ResponseController
}

// send writes an object, to which it adds rows as a further member if there are any.
func (s stream) send(name string, v any, rows []byte) error {
	b, err := json.Marshal(v) // JSON has no line breaks
	if err != nil {
		return err
	}

	begin := "event: " + name + "\ndata: "
	if rows == nil {
		return s.write(begin + string(b) + "\n\n")
	}
	if err := s.write(begin + string(b[:len(b)-1]) + `,"rows":`); err != nil {
		return err
	}
	if _, err := s.w.Write(rows); err != nil {
		return err
	}
	return s.write("}\n\n")
}

// end lets the connection serve other requests.
func (s stream) end() { _ = s.control.SetWriteDeadline(time.Time{}) }

// write buffers the text until the next Flush.
func (s stream) write(text string) error {
	// A viewer that reads nothing for so long is gone and must not occupy its place.
	_ = s.control.SetWriteDeadline(time.Now().Add(heartbeatInterval))
	_, err := s.w.Write([]byte(text))
	return err
}
