package dashboards

import (
	"maps"
	"net/http"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
)

// staleEvent tells a viewer which tiles are made of a table that may be stale or wrong.
type staleEvent struct {
	// Stale has the indexes of those tiles.
	Stale []int `json:"stale"`
	// Reasons has the reason for each index. Reasons name connectors, so only viewers who may read their statuses get them.
	Reasons map[int]string `json:"reasons,omitempty"`
}

func (e staleEvent) equal(o staleEvent) bool {
	return slices.Equal(e.Stale, o.Stale) && maps.Equal(e.Reasons, o.Reasons)
}

// staleTiles returns the event for the answers that a viewer has been sent.
func (h *Handler) staleTiles(r *http.Request, answers []*answer) staleEvent {
	var tables []*delta.Table
	var tiles []int // the tile of each table
	for i, a := range answers {
		if a != nil {
			tables = append(tables, a.tables...)
			tiles = append(tiles, slices.Repeat([]int{i}, len(a.tables))...)
		}
	}

	doubts := make([]string, len(tables))
	if h.o.Doubts != nil {
		doubts = h.o.Doubts(tables)
	}
	var stalePath map[string]bool
	if h.o.Stale != nil {
		stalePath = h.o.Stale(r.Context())
	}

	event := staleEvent{Stale: []int{}, Reasons: map[int]string{}}
	for i, t := range tables {
		if h.hub.silent(t) {
			doubts[i] = "the lake is not responding"
		}
		healthy := doubts[i] == "" && !stalePath[t.Path()]
		if healthy || slices.Contains(event.Stale, tiles[i]) {
			continue
		}

		event.Stale = append(event.Stale, tiles[i])
		if doubts[i] != "" && h.o.Reader != nil && h.o.Reader(r) {
			event.Reasons[tiles[i]] = doubts[i]
		}
	}

	return event
}
