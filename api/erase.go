package api

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"sluice.io/sluice/api/access"
)

// Erasure names rows or a column to erase.
type Erasure struct {
	// Table is the path of a silver table. Lake and TableID may be empty.
	Table, Lake, TableID string
	// Keys have the text of each key column.
	Keys []map[string]string
	// Column is the column whose values are erased, in place of Keys.
	Column string
	// Where is a column, and Values are those of the events to erase, in place of Keys.
	Where  string
	Values []string
	// By is the name of the caller, if it is known.
	By string
}

// Eraser erases rows from a lake. Receipts are values that become JSON. Errors that wrap cluster.ErrInvalid or cluster.ErrNotFound
// are the caller's.
type Eraser struct {
	// Erase stores an erasure, which goes on after the request, and returns its first receipt.
	Erase    func(ctx context.Context, e Erasure) (any, error)
	Receipt  func(ctx context.Context, id string) (any, error)
	Receipts func(ctx context.Context) (any, error)
	// CountRows, if not nil, returns how many rows of its table an erasure with Keys would remove.
	CountRows func(ctx context.Context, e Erasure) (int, error)
}

// Erase serves POST /sluice/v1/tables/{table}/erase and the receipts, for admins. It must be called before the first request.
func (s *Server) Erase(x Eraser) {
	on := func(path string, m method) { s.router.Handle(path, endpoint{server: s, methods: []method{m}}) }
	on("/sluice/v1/tables/{table}/erase", reads(http.MethodPost, access.Administer, func(r request) (answer, error) {
		e, err := erasureOf(r)
		if err != nil {
			return answer{}, err
		}
		doing(r.Context(), "storing an erasure in %s", e.Table)
		receipt, err := x.Erase(r.Context(), e)
		return answer{status: http.StatusAccepted, body: receipt}, err
	}))

	on("/sluice/v1/tables/{table}/erase/count", reads(http.MethodPost, access.Administer, func(r request) (answer, error) {
		e, err := erasureOf(r)
		if err != nil {
			return answer{}, err
		}
		if x.CountRows == nil || len(e.Keys) == 0 {
			return answer{}, fail(http.StatusBadRequest, "only the rows of keys can be counted")
		}

		doing(r.Context(), "counting rows in %s", e.Table)
		rows, err := x.CountRows(r.Context(), e)
		return answer{status: http.StatusOK, body: map[string]int{"rows": rows}}, err
	}))

	on("/sluice/v1/erasures", get(access.Administer, func(r request) (answer, error) {
		all, err := x.Receipts(r.Context())
		return answer{status: http.StatusOK, body: all}, err
	}))
	on("/sluice/v1/erasures/{erasure}", get(access.Administer, func(r request) (answer, error) {
		receipt, err := x.Receipt(r.Context(), r.vars["erasure"])
		return answer{status: http.StatusOK, body: receipt}, err
	}))
}

// erasureOf reads a request. The keys are in its body, since logs have the URL.
func erasureOf(r request) (Erasure, error) {
	e := Erasure{Table: r.vars["table"], Lake: r.URL.Query().Get("lake"), By: callerOf(r.Context()).Name}
	text, err := readBody(r.Request)
	if err != nil {
		return e, err
	}

	var body struct {
		Keys   []map[string]any `json:"keys"`
		Column string           `json:"column"`
		Where  struct {
			Column string `json:"column"`
			Values []any  `json:"values"`
		} `json:"where"`
		TableID string `json:"table_id"`
	}

	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	dec.DisallowUnknownFields()
	err = dec.Decode(&body)
	kinds := 0
	for _, isGiven := range []bool{len(body.Keys) > 0, body.Column != "", body.Where.Column != ""} {
		if isGiven {
			kinds++
		}
	}

	if err != nil || kinds != 1 || (body.Where.Column == "") != (len(body.Where.Values) == 0) {
		return e, fail(http.StatusBadRequest, `the body must list the keys of the rows, as in {"keys": [{"id": 7}, {"id": 8}]}. It can instead `+
			`select events, as in {"where": {"column": "user_id", "values": [7]}}, or name a column, as in {"column": "password"}`)
	}

	e.TableID = body.TableID
	e.Column = body.Column
	e.Where = body.Where.Column
	for i, v := range body.Where.Values {
		text, ok := scalarText(v)
		if !ok {
			return e, fail(http.StatusBadRequest, "value %d of %d must be a string, a number or a boolean", i+1, len(body.Where.Values))
		}
		e.Values = append(e.Values, text)
	}

	for i, key := range body.Keys {
		texts := map[string]string{}
		for name, v := range key {
			text, ok := scalarText(v)
			if !ok {
				return e, fail(http.StatusBadRequest, "key %d of %d: the value of %q must be a string, a number or a boolean",
					i+1, len(body.Keys), name)
			}
			texts[name] = text
		}

		e.Keys = append(e.Keys, texts)
	}

	return e, nil
}

// scalarText returns the text of a string, a number or a boolean of JSON.
func scalarText(v any) (text string, ok bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case json.Number:
		return v.String(), true
	case bool:
		return strconv.FormatBool(v), true
	}
	return "", false
}
