package query

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/api/internal/consistency"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/format"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/text/usertime"
)

// REST answers /rest/v1/TABLE with the syntax of PostgREST, so that its clients can read the lake. Handler.REST creates
// it.
type REST struct{ *Handler }

// REST returns the handler for /rest/v1/. It shares the limits of h.
func (h *Handler) REST() *REST { return &REST{h} }

// Prefix is the path of the tables.
const Prefix = "/rest/v1/"

// fault is an error as PostgREST writes it.
type fault struct {
	status  int
	Code    string  `json:"code"`
	Message string  `json:"message"`
	Details *string `json:"details"`
	Hint    *string `json:"hint"`
}

// Error implements error.
func (f *fault) Error() string { return f.Message }

func wrong(code, text string, args ...any) error {
	return &fault{status: http.StatusBadRequest, Code: code, Message: fmt.Sprintf(text, args...)}
}

// ServeHTTP implements http.Handler.
func (h *REST) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	out := &answer{ResponseWriter: w, kind: format.JSON}
	defer out.end()

	err := h.serve(out, r)
	if err == nil {
		return
	}
	if out.sent {
		panic(http.ErrAbortHandler) // the client must see that the rest is missing
	}

	f := faultOf(err)
	body, _ := json.Marshal(f) // texts always encode
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	if f.status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}

	w.WriteHeader(f.status)
	if r.Method != http.MethodHead {
		_, _ = w.Write(body) // the client is gone
	}
}

func faultOf(err error) *fault {
	var f *fault
	var no *refusal
	var place *syntax.Error
	if of, ok := errors.AsType[*sql.SourceError](err); ok && !errors.As(err, &no) { // a position in the query means nothing to the client
		err = of.Err
	}

	switch {
	case errors.As(err, &f):
		return f
	case errors.As(err, &no) && no.status == http.StatusForbidden:
		return &fault{status: no.status, Code: "42501", Message: no.Error()}
	case errors.As(err, &no): // a bound
		return &fault{status: no.status, Code: "54000", Message: no.Error()}
	case errors.Is(err, delta.ErrNotTable), errors.Is(err, delta.ErrVersionNotFound):
		return &fault{status: http.StatusNotFound, Code: "PGRST205", Message: err.Error()}
	case errors.Is(err, sql.ErrBusy):
		return &fault{status: http.StatusServiceUnavailable, Code: "53200", Message: err.Error()}
	case sql.TooLarge(err):
		return &fault{status: http.StatusUnprocessableEntity, Code: "54000", Message: err.Error()}
	case errors.As(err, &place):
		return &fault{status: http.StatusBadRequest, Code: "42703", Message: place.Msg}
	case sql.AtFault(err):
		return &fault{status: http.StatusBadRequest, Code: "22000", Message: err.Error()}
	case errors.Is(err, context.DeadlineExceeded):
		return &fault{status: http.StatusGatewayTimeout, Code: "57014", Message: "the query exceeded the request time limit"}
	}

	return &fault{status: http.StatusInternalServerError, Code: "XX000", Message: err.Error()}
}

func (h *REST) serve(w *answer, r *http.Request) error {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		return &fault{
			status:  http.StatusMethodNotAllowed,
			Code:    "PGRST117",
			Message: "tables of the lake are read-only here: write to their sources instead",
		}
	}

	name := strings.TrimPrefix(r.URL.Path, strings.TrimSuffix(Prefix, "/"))
	name = strings.TrimPrefix(name, "/")
	if name == "" {
		return h.describe(w, r)
	}

	if err := h.awaitWrites(r, func() error { _, _, err := h.bind(r, name, profileOf(r)); return err }); err != nil {
		return err
	}

	if wantsEvents(r) {
		asked := r.URL.RequestURI() + "\x00" + r.Header.Get("Range") + "\x00" + r.Header.Get("Accept-Profile")
		return h.live(w, r, asked, func() (*sql.Query, schema.Schema, error) {
			s, q, err := h.bind(r, name, profileOf(r))
			if err != nil {
				return nil, schema.Schema{}, err
			}
			return q, s.embedded(q), nil
		})
	}

	done, err := h.turn(r)
	if err != nil {
		return err
	}
	defer done()

	s, q, err := h.bind(r, name, profileOf(r))
	if err != nil {
		return err
	}
	table := q.Tables()[0]
	total, err := h.total(r, s, table)
	if err != nil {
		return err
	}

	hd := w.Header()
	hd.Set("Sluice-Table-Version", strconv.FormatInt(table.Version, 10))
	consistency.Describe(hd, q.Choice())
	hd.Set("Vary", "Accept, Accept-Profile, Prefer, Range")
	hd.Set("Content-Profile", strings.Split(table.Table().Path(), "/")[0])
	tag := tagOf(question{SQL: r.URL.RequestURI(), Params: []any{r.Header.Get("Range"), r.Header.Get("Prefer")}},
		format.Kind(r.Header.Get("Accept")), q.Tables())
	hd.Set("ETag", tag)
	if matches(r.Header.Values("If-None-Match"), tag) {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}

	accept := r.Header.Get("Accept")
	if strings.HasPrefix(accept, "application/vnd.pgrst.object") {
		return single(w, r, q, s, done)
	}

	kind, ok := accepted(r.Header.Values("Accept"))
	if !ok {
		return &fault{status: http.StatusNotAcceptable, Code: "PGRST107", Message: "none of these media types are available: " + accept}
	}
	w.kind = kind
	return h.answer(w, r, q, s, total, done)
}

// answer writes the rows after a header with their range and total number, which are known once the rows have been
// read.
func (h *REST) answer(w *answer, r *http.Request, q *sql.Query, s *request, total int64, done func()) error {
	w.begin = func(n int64, whole bool) int {
		end, all := "*", "*"
		if whole && n > 0 {
			end = fmt.Sprintf("%d-%d", s.Offset, s.Offset+n-1)
		}
		if total >= 0 {
			all = strconv.FormatInt(total, 10)
		}

		w.Header().Set("Content-Range", end+"/"+all)
		if total >= 0 && whole && n < total {
			return http.StatusPartialContent
		}
		return http.StatusOK
	}

	if r.Method == http.MethodHead && total >= 0 { // the request does not want the rows themselves
		n := max(total-s.Offset, 0)
		if s.Limit >= 0 {
			n = min(n, s.Limit)
		}
		w.rows, w.whole = n, true
		return w.flush()
	}

	n, err := format.Write(w, w.kind, s.embedded(q), q.Run(r.Context()))
	if err != nil {
		return err
	}
	done()
	w.rows, w.whole = n, true
	return w.flush()
}

// single answers with one object. Any other number of rows is an error.
func single(w *answer, r *http.Request, q *sql.Query, s *request, done func()) error {
	var b strings.Builder
	n, err := format.WriteFirst(&b, format.Lines, s.embedded(q), q.Run(r.Context()))
	if err != nil {
		return err
	}

	if n != 1 {
		details := fmt.Sprintf("The result contains %d rows", n)
		return &fault{
			status:  http.StatusNotAcceptable,
			Code:    "PGRST116",
			Message: "Cannot coerce the result to a single JSON object",
			Details: &details,
		}
	}

	w.Header().Set("Content-Type", "application/vnd.pgrst.object+json; charset=utf-8")
	w.sent = true
	done()
	_, err = w.send([]byte(b.String()))
	return err
}

// profileOf returns the folder that a request names, or "". Clients send public unless they are given a schema, so that names none.
func profileOf(r *http.Request) string {
	if profile := r.Header.Get("Accept-Profile"); profile != "public" {
		return profile
	}
	return ""
}

// bind finds the table: in the folder that the profile names, or else in gold and then in silver. A table that the caller may
// not read is passed over unopened, so the answer does not depend on whether it exists.
func (h *REST) bind(r *http.Request, name, profile string) (*request, *sql.Query, error) {
	number, at, table, err := version(name)
	if err != nil {
		return nil, nil, err
	}
	folders := []string{"gold", "silver"}

	if profile != "" {
		folders = []string{profile}
	} else if r.Header.Get("Accept-Profile") != "" {
		folders = []string{"public", "gold", "silver"} // a lake may have a folder of that name
	}

	closed := ""
	for _, f := range folders {
		from := syntax.Source{Parts: []string{f, table}, Version: number, Time: at}
		if profile == "" && h.May(r, sql.Path(from.Parts)) != nil {
			if f != "public" {
				closed = cmp.Or(closed, f)
			}
			continue
		}

		if s, q, err := h.bindTo(r, from); !errors.Is(err, delta.ErrNotTable) {
			return s, q, err
		}
	}

	path, err := h.shortName(r, profile, table)
	if err != nil {
		return nil, nil, err
	}
	if path != "" {
		return h.bindTo(r, syntax.Source{Parts: strings.SplitN(path, "/", 2), Version: number, Time: at})
	}
	if closed != "" {
		return h.bind(r, name, closed) // for its refusal
	}

	return nil, nil, &fault{
		status:  http.StatusNotFound,
		Code:    "PGRST205",
		Message: fmt.Sprintf("there is no table %s in %s: GET %s lists them", table, strings.Join(folders, " or "), Prefix),
	}
}

// shortName returns the path of the table that a short name such as orders stands for, or "". The profile may be a folder or a schema.
func (h *REST) shortName(r *http.Request, profile, table string) (string, error) {
	if h.Tables == nil {
		return "", nil
	}
	paths, err := h.nameable(r.Context())
	if err != nil {
		return "", err
	}

	name := []string{table}
	if profile != "" {
		name = []string{profile, table}
	}
	return h.Names(r).Resolve(name, paths)
}

// bindTo makes the query of a request on a table.
func (h *REST) bindTo(r *http.Request, from syntax.Source) (*request, *sql.Query, error) {
	catalog := h.Names(r)
	catalog.Whole = true // bind tries short names after all folders
	var unread error
	s, err := selectOf(r.URL.RawQuery, sync.OnceValue(func() schema.Schema {
		all := &syntax.Select{Items: []syntax.Item{{}}, From: []syntax.Source{from}, Limit: -1}
		q, err := sql.Bind(r.Context(), "", all, catalog, sql.Options{States: h.restStates(r)})
		unread = err
		if err != nil {
			return schema.Schema{}
		}
		return q.Schema()
	}))
	if err := cmp.Or(unread, err); err != nil {
		return nil, nil, err
	}

	if err := s.page(r.Header.Get("Range")); err != nil {
		return nil, nil, err
	}

	s.From[0] = from
	q, err := sql.Bind(r.Context(), r.URL.RawQuery, &s.Select, catalog,
		sql.Options{Now: time.Now(), Memory: h.Memory, Shared: h.Shared, Find: h.Find, States: h.restStates(r)})
	return s, q, err
}

// total returns the number of rows without limit and offset if the client requests it, and otherwise -1.
func (h *REST) total(r *http.Request, s *request, table *delta.Snapshot) (int64, error) {
	prefer := strings.Join(r.Header.Values("Prefer"), ",")
	exact := strings.Contains(prefer, "count=exact")
	if !exact && !strings.Contains(prefer, "count=estimated") && !strings.Contains(prefer, "count=planned") {
		return -1, nil
	}
	if n, sure := table.NumRecords(); s.Where == nil && s.GroupBy == nil && (sure || !exact) {
		return n, nil
	}

	all := s.Select
	all.OrderBy, all.Limit, all.Offset = nil, -1, 0
	if s.GroupBy == nil {
		all.Items = []syntax.Item{{X: &syntax.Call{Name: "count", Star: true}, As: "n"}}
	}

	all.From = []syntax.Source{{Parts: s.From[0].Parts, Version: table.Version}}
	q, err := sql.Bind(r.Context(), r.URL.RawQuery, &all, h.Names(r),
		sql.Options{Memory: h.Memory, Shared: h.Shared, Find: h.Find, Loaded: []*delta.Snapshot{table}})
	if err != nil {
		return 0, err
	}

	n := int64(0)
	for rec, err := range q.Run(r.Context()) {
		if err != nil {
			return 0, err
		}
		if s.GroupBy != nil {
			n += rec.NumRows()
			continue
		}
		n = sql.WholeAt(rec, 0)
	}

	return n, nil
}

// version parses what follows the last @ in a table's name: v812, or a time such as 2026-01-31.
func version(name string) (number int64, at, table string, err error) {
	table, text, found := strings.CutLast(name, "@")
	if !found {
		return -1, "", name, nil
	}

	if v, ok := strings.CutPrefix(text, "v"); ok {
		if n, err := strconv.ParseInt(v, 10, 64); err == nil && n >= 0 {
			return n, "", table, nil
		}
	}

	t, err := usertime.Parse(text)
	if err != nil {
		return 0, "", "", wrong("PGRST100", "%v. For a version, write %s@v812", err, table)
	}
	return -1, t.Format(time.RFC3339Nano), table, nil
}
