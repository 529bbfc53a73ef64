package api

import (
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/internal/text/jsontext"
)

type handler func(request) (answer, error)

// method is one method of a resource.
type method struct {
	name   string
	right  access.Right // what callers need
	handle handler
	// body reports whether the handler reads a body, which then needs a Content-Type.
	body bool
	// any reports whether the answer is something other than JSON, so that Accept is ignored.
	any bool
}

func get(right access.Right, h handler) method {
	return method{name: http.MethodGet, right: right, handle: h}
}

func does(name string, right access.Right, h handler) method {
	return method{name: name, right: right, handle: h}
}

func reads(name string, right access.Right, h handler) method {
	return method{name: name, right: right, handle: h, body: true}
}

// endpoint is a resource. It applies the rules of JAX-RS: first the method, then Content-Type, then Accept. An endpoint
// without methods answers unknown paths.
type endpoint struct {
	server  *Server
	methods []method
}

// ServeHTTP implements http.Handler.
func (e endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a, err := e.serve(r)
	if err != nil {
		writeError(w, asREST(r.Context(), err))
		return
	}
	a.write(w)
}

func (e endpoint) serve(r *http.Request) (answer, error) {
	name := r.Method
	if name == http.MethodHead {
		name = http.MethodGet
	}
	i := slices.IndexFunc(e.methods, func(m method) bool { return m.name == name })
	right := access.Read // only callers who may read learn that there is no such path or method
	if i >= 0 {
		right = e.methods[i].right
	}

	r, err := e.server.admit(r, right)
	if err != nil {
		return answer{}, err
	}

	switch {
	case len(e.methods) == 0:
		return answer{}, statusError(http.StatusNotFound)
	case r.Method == http.MethodOptions:
		return e.options(r), nil
	case i < 0:
		return answer{}, statusError(http.StatusMethodNotAllowed)
	}

	m := e.methods[i]
	if err := checkContentType(r, m.body); err != nil {
		return answer{}, err
	}
	if !m.any && !accepts(r, "application", "json") {
		return answer{}, statusError(http.StatusNotAcceptable)
	}

	vars, err := variables(r)
	if err != nil {
		return answer{}, err
	}
	handle := m.handle

	if right.Role >= access.Operator && name != http.MethodGet {
		if err := e.server.admitChange(r); err != nil {
			return answer{}, err
		}
		handle = e.server.recording(e.server.saving(handle))
		r = withActivityCaller(r)
	}

	a, err := handle(request{Request: r, vars: vars})
	if right != access.Read || (err == nil && !ours(r)) { // Kafka Connect's resources name no lakes, except in errors
		return a, err
	}

	lakes := e.server.secretLakes(r.Context())
	switch {
	case len(lakes) == 0:
	case err != nil:
		shown := *asREST(r.Context(), err)
		shown.message = withoutLakes(shown.message, lakes, func(s string) string { return s })
		return a, &shown
	case a.body != nil:
		text, err := jsontext.MarshalReadable(a.body)
		a.body = nil
		a.raw = []byte(withoutLakes(string(text), lakes, inJSON))
		a.contentType = "application/json"
		return a, err
	}

	return a, err
}

// alwaysAdmitted has the prefixes of the paths that Options.AdmitChange does not concern, since an operator needs them to end its refusal.
var alwaysAdmitted = []string{"/sluice/v1/cluster/members/", "/sluice/v1/cluster/leader", "/admin/loggers/"}

func (s *Server) admitChange(r *http.Request) error {
	isExempt := slices.ContainsFunc(alwaysAdmitted, func(prefix string) bool { return strings.HasPrefix(r.URL.Path, prefix) })
	if s.AdmitChange == nil || isExempt {
		return nil
	}
	return s.AdmitChange(r.Context())
}

// checkContentType checks the type of a body only if there is one, since some clients send the type of a form with
// empty bodies. If the method reads no body, a missing type is accepted.
func checkContentType(r *http.Request, reads bool) error {
	if r.ContentLength == 0 || r.Body == nil || r.Body == http.NoBody {
		return nil
	}
	kind := r.Header.Get("Content-Type")
	if kind == "" && !reads {
		return nil
	}

	media, _, err := mime.ParseMediaType(kind)
	if err != nil || media != "application/json" {
		return statusError(http.StatusUnsupportedMediaType)
	}
	return nil
}

// accepts reports whether the client accepts a type: Accept is missing or empty, or has a range that includes the type
// and is not excluded by q=0.
func accepts(r *http.Request, kind, sub string) bool {
	accept := strings.Join(r.Header.Values("Accept"), ",")
	if strings.TrimSpace(accept) == "" {
		return true
	}

	best, quality := -1, 0.0
	for part := range strings.SplitSeq(accept, ",") {
		media, params, err := mime.ParseMediaType(part)
		if err != nil {
			continue
		}
		rank := slices.Index([]string{"*/*", kind + "/*", kind + "/" + sub}, media)
		if rank < 0 || rank < best {
			continue
		}

		q := 1.0
		if t, ok := params["q"]; ok {
			if f, err := strconv.ParseFloat(t, 64); err == nil {
				q = f
			}
		}
		if rank > best || q > quality {
			best, quality = rank, q
		}
	}

	return best >= 0 && quality > 0
}

// options answers with the allowed methods, as text if the client accepts text.
func (e endpoint) options(r *http.Request) answer {
	var names []string
	for _, n := range []string{http.MethodHead, http.MethodPost, http.MethodGet, http.MethodPut, http.MethodPatch, http.MethodDelete,
		http.MethodOptions} {
		is := n
		if n == http.MethodHead {
			is = http.MethodGet
		}
		if n == http.MethodOptions || slices.ContainsFunc(e.methods, func(m method) bool { return m.name == is }) {
			names = append(names, n)
		}
	}

	a := answer{status: http.StatusOK, allow: strings.Join(names, ",")}
	if accepts(r, "text", "plain") {
		a.raw, a.contentType = []byte(strings.Join(names, ", ")), "text/plain"
	}
	return a
}
