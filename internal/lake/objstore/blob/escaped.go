package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
)

// escaped is a service in which an object may also have the name that gocloud.dev gives it, as in lakes of the first
// releases: there some characters are written as __0x25__, and no other reader of Delta finds the file.
//
// An object is written under its own name, and is looked for under both. Names that need no escape, which are nearly all,
// cost nothing.
type escaped struct {
	service
	// odd are the characters that gocloud.dev escapes for this service, besides control characters.
	odd string
}

var escapeSequence = regexp.MustCompile(`__0x[0-9a-fA-F]+__`)

// escape returns the name that gocloud.dev gives an object.
func (e escaped) escape(name string) string {
	var b strings.Builder
	done := 0
	for i := range len(name) {
		c := name[i]
		if c < ' ' || strings.IndexByte(e.odd, c) >= 0 || (c == '/' && strings.HasSuffix(name[:i], "..")) || (c == '_' && isEscape(name[i:])) {
			fmt.Fprintf(&b, "%s__%#x__", name[done:i], c)
			done = i + 1
		}
	}

	if done == 0 {
		return name
	}
	return b.String() + name[done:]
}

// isEscape reports whether s begins with an escape.
func isEscape(s string) bool {
	return strings.HasPrefix(s, "__0x") && slices.Index(escapeSequence.FindStringIndex(s), 0) == 0
}

// unescape returns the name whose escaped form is stored, or stored if there is none.
func (e escaped) unescape(stored string) string {
	if !strings.Contains(stored, "__0x") {
		return stored
	}

	name := escapeSequence.ReplaceAllStringFunc(stored, func(s string) string {
		c, _ := strconv.ParseInt(s[4:len(s)-2], 16, 32)
		return string(rune(c))
	})
	if e.escape(name) != stored {
		return stored
	}
	return name
}

// names returns the names that an object may have in the service, the one for new objects first. A name stays escaped if
// the service cannot hold it (Azure turns a backslash into a slash), or if it would be taken for the escape of another.
func (e escaped) names(name string) []string {
	old := e.escape(name)
	unfit := func(c rune) bool { return c < ' ' || ((c == '\\' || c == 0x7f) && strings.ContainsRune(e.odd, c)) }
	if old == name || strings.ContainsFunc(name, unfit) || e.unescape(name) != name {
		return []string{old}
	}
	return []string{name, old}
}

// target returns the name under which an object is written. A table whose own folder has an escaped name stays there as a
// whole: its writers must compete for the same names in the log, and readers who are given that folder find its files.
func (e escaped) target(ctx context.Context, name string) (string, error) {
	names := e.names(name)
	for i := 0; len(names) > 1 && i < len(name); i++ {
		if name[i] != '/' {
			continue
		}

		folder := name[:i+1]
		isPartition := strings.Contains(folder[strings.LastIndexByte(name[:i], '/')+1:], "=")
		if old := e.escape(folder); old != folder && !isPartition {
			for _, err := range e.service.list(ctx, old+"_delta_log/", "") {
				return names[1], err
			}
		}
	}

	return names[0], nil
}

func missing(err error) bool { return errors.Is(plain(err), objstore.ErrNotFound) }

func (e escaped) read(ctx context.Context, name string, offset, length int64) (r io.ReadCloser, err error) {
	for _, n := range e.names(name) {
		r, err = e.service.read(ctx, n, offset, length)
		if !missing(err) {
			break
		}
	}
	return r, err
}

func (e escaped) stat(ctx context.Context, name string) (info objstore.Info, err error) {
	for _, n := range e.names(name) {
		info, err = e.service.stat(ctx, n)
		if !missing(err) {
			break
		}
	}
	return info, err
}

func (e escaped) upload(ctx context.Context, name string, r io.Reader) error {
	to, err := e.target(ctx, name)
	if err != nil {
		return err
	}
	return e.service.upload(ctx, to, r)
}

func (e escaped) putIfAbsent(ctx context.Context, name string, data []byte) error {
	to, err := e.target(ctx, name)
	if err != nil {
		return err
	}

	if old := e.escape(name); old != to {
		if _, err := e.service.stat(ctx, old); err == nil {
			return objstore.ErrExists
		} else if !missing(err) {
			return err
		}
	}

	return e.service.putIfAbsent(ctx, to, data)
}

func (e escaped) remove(ctx context.Context, name string) error {
	for _, n := range slices.Backward(e.names(name)) { // so that a failure uncovers no older content
		if err := e.service.remove(ctx, n); err != nil && !missing(err) {
			return err
		}
	}
	return nil
}

// list puts escaped names in their place within each page. If the prefix itself needs an escape, there are two listings,
// which are sorted as a whole. Otherwise an escaped name may come late in a listing of several pages; it never does in
// the log of a table.
func (e escaped) list(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		var page []objstore.Info
		// Callers continue a listing after a key, so the other names must stay in the service's order. It shows once the orders differ.
		order := objstore.DirectoryOrder
		flush := func() bool {
			slices.SortStableFunc(page, func(a, b objstore.Info) int { return order.Compare(a.Key, b.Key) })
			for _, info := range slices.CompactFunc(page, func(a, b objstore.Info) bool { return a.Key == b.Key }) {
				if !yield(info, nil) {
					return false
				}
			}
			page = page[:0]
			return true
		}

		prefixes := e.names(prefix)
		for _, p := range prefixes {
			from := ""
			if rest, ok := strings.CutPrefix(after, prefix); ok {
				from = p + rest
			}

			seen, previous := 0, ""
			for info, err := range e.service.list(ctx, p, from) {
				if err != nil {
					yield(objstore.Info{}, err)
					return
				}
				if order.Compare(previous, info.Key) > 0 {
					order = objstore.ByteOrder
				}

				previous = info.Key
				info.Key = e.unescape(info.Key)
				if strings.HasPrefix(info.Key, prefix) {
					page = append(page, info)
				}
				seen++
				if seen%pageSize == 0 && len(prefixes) == 1 && !flush() {
					return
				}
			}
		}

		flush()
	}
}
