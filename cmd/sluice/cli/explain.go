package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/text/spelling"
)

// lookupTimeout limits the requests that only improve a message or complete a word.
const lookupTimeout = 3 * time.Second

// explain returns the error of a command in the user's words: with what is at the address, or with the name that was probably meant.
func (a *app) explain(ctx context.Context, c *cobra.Command, err error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
	defer cancel()

	no, _ := errors.AsType[*restError](err)
	if what := a.server.connect(ctx); what != "" {
		if no == nil {
			fmt.Fprintf(a.Err, "note: %s; specify a Sluice node with --url\n", what)
			return err
		}
		if answer, _, _ := strings.Cut(no.Error(), ", available connectors are"); !unknownPath(no) {
			what += " (it answers: " + answer + ")"
		}
		return errors.New(what + "; specify a Sluice node with --url")
	}

	if file, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(file, fs.ErrNotExist) {
		return errors.New(strings.Replace(err.Error(), file.Error(), "there is no file "+file.Path+nearFile(file.Path), 1))
	}
	if no == nil || unknownPath(no) {
		return err
	}
	if no.Status != http.StatusNotFound {
		return errors.New(strings.Replace(err.Error(), no.Error(), plainRefusal(c, no.Error()), 1))
	}

	var unknown []error
	for i, arg := range c.Flags().Args() {
		if k := kindOf(c, i); k.list != "" {
			if names, failed := k.names(a, ctx); failed == nil && !slices.Contains(names, arg) {
				unknown = append(unknown, unknownName(k.noun, arg, names, "`"+k.list+"` shows them"))
			}
		}
	}

	if all, ok := err.(interface{ Unwrap() []error }); len(unknown) == 0 || (ok && len(all.Unwrap()) > len(unknown)) {
		return err
	}
	return errors.Join(unknown...)
}

// nearest returns the name that was probably meant, or "". The longer a name, the more mistakes it may have.
func nearest(name string, names []string) string {
	return spelling.Nearest(name, names, min(3, 1+len(name)/5))
}

// unknownName returns the error for a name that is not one of names. It ends with the nearest one, or else with advice.
func unknownName(noun, name string, names []string, advice string) error {
	if meant := nearest(name, names); meant != "" {
		advice = "did you mean " + meant + "?"
	}
	return fmt.Errorf("there is no %s %q; %s", noun, name, advice)
}

// someOf lists the first few of many names.
func someOf(names []string) string {
	const most = 8
	if len(names) > most {
		names = append(names[:most:most], "…")
	}
	return strings.Join(names, ", ")
}

// nearFile returns a question for the file beside path that was probably meant, or "".
func nearFile(path string) string {
	entries, _ := os.ReadDir(filepath.Dir(path)) // without the folder there is none
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if meant := nearest(filepath.Base(path), names); meant != "" && meant != filepath.Base(path) {
		return "; did you mean " + filepath.Join(filepath.Dir(path), meant) + "?"
	}
	return ""
}

// silenceError is the error of a request that got no answer.
type silenceError struct {
	base string
	err  error
}

func (e silenceError) Unwrap() error { return e.err }

func (e silenceError) Error() string {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](e.err)
	dns, _ := errors.AsType[*net.DNSError](e.err)
	switch {
	case errors.Is(e.err, context.Canceled):
		return "the command was interrupted before " + e.base + " had answered"
	case untrusted:
		return fmt.Sprintf("the certificate of %s is not trusted (%v); set SLUICE_CA to the PEM file of its certificate authority", e.base, e.err)
	case errors.Is(e.err, http.ErrSchemeMismatch):
		return fmt.Sprintf("%s does not use TLS; use http:// instead of https://", e.base)
	case errors.Is(e.err, syscall.ECONNREFUSED):
		return fmt.Sprintf("no node answers at %s: start one with `sluice dev`, `mirror` or `serve`, or specify another with --url", e.base)
	case errors.Is(e.err, context.DeadlineExceeded):
		return fmt.Sprintf("no node answers at %s in time: it may be frozen, overloaded or cut off; specify another with --url", e.base)
	case dns != nil && dns.IsNotFound:
		return fmt.Sprintf("no node answers at %s: there is no host %s; specify another with --url", e.base, dns.Name)
	}

	return fmt.Sprintf("no node answers at %s (%v); check that --url is the address of its REST API, on port 8083 by default", e.base, e.err)
}

// server tells Kafka Connect from a node. They have the same port and share many routes.
type server struct {
	mu      sync.Mutex
	suspect *restClient // got an answer that Kafka Connect would give
}

// observe notes an answer. Kafka Connect names its HTTP server, unless a proxy hides that, and lacks Sluice's routes and classes.
func (s *server) observe(r *restClient, resp *http.Response) {
	if s != nil && (strings.HasPrefix(resp.Header.Get("Server"), "Jetty") ||
		slices.Contains([]int{http.StatusBadRequest, http.StatusNotFound, http.StatusInternalServerError}, resp.StatusCode)) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.suspect = r
	}
}

// connect returns a sentence if the command has talked to Kafka Connect, and otherwise "".
func (s *server) connect(ctx context.Context) string {
	s.mu.Lock()
	r := s.suspect
	s.mu.Unlock()
	if r == nil {
		return ""
	}
	if _, err := r.do(ctx, http.MethodGet, "/sluice/v1", nil, nil); !unknownPath(err) {
		return ""
	}

	var root struct {
		Version string  `json:"version"`
		Cluster *string `json:"kafka_cluster_id"`
	}
	if _, err := r.do(ctx, http.MethodGet, "/", nil, &root); err != nil || root.Cluster == nil {
		return ""
	}
	return fmt.Sprintf("%s is Kafka Connect %s, not Sluice", r.base, root.Version)
}
