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
	// By is the name of the caller, if it is known.
	By string
}

// Eraser erases rows from a lake. Receipts are values that become JSON. Errors that wrap ownership.ErrInvalid or ownership.ErrNotFound
// are the caller's.
type Eraser struct {
	// Erase stores an erasure, which goes on after the request, and returns its first receipt.
	Erase    func(ctx context.Context, e Erasure) (any, error)
	Receipt  func(ctx context.Context, id string) (any, error)
	Receipts func(ctx context.Context) (any, error)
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
		Keys    []map[string]any `json:"keys"`
		Column  string           `json:"column"`
		TableID string           `json:"table_id"`
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	dec.DisallowUnknownFields()
	if err := dec.Decode(&body); err != nil || (len(body.Keys) == 0) == (body.Column == "") {
		return e, fail(http.StatusBadRequest, `the body must list the keys of the rows, as in {"keys": [{"id": 7}, {"id": 8}]}, or name `+
			`a column instead, as in {"column": "password"}`)
	}
	e.Column = body.Column
	e.TableID = body.TableID
	for i, key := range body.Keys {
		texts := map[string]string{}
		for name, v := range key {
			switch v := v.(type) {
			case string:
				texts[name] = v
			case json.Number:
				texts[name] = v.String()
			case bool:
				texts[name] = strconv.FormatBool(v)
			default:
				return e, fail(http.StatusBadRequest, "key %d of %d: the value of %q must be a string, a number or a boolean",
					i+1, len(body.Keys), name)
			}
		}
		e.Keys = append(e.Keys, texts)
	}
	return e, nil
}
