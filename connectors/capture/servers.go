package capture

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/sys/testhook"
)

// Replica is implemented by a Database whose server may be a read-only copy of another one.
type Replica interface {
	// ReadOnly reports whether the server refuses writes.
	ReadOnly(ctx context.Context) (bool, error)
}

// Servers returns options for each server in Host, which may be a list of HOST or HOST:PORT with commas between them.
func (o *Options) Servers() []*Options {
	if !strings.Contains(o.Host, ",") {
		return []*Options{o}
	}

	var servers []*Options
	for entry := range strings.SplitSeq(o.Host, ",") {
		entry = strings.TrimSpace(entry)
		server := *o
		server.Host = strings.Trim(entry, "[]")
		host, port, _ := net.SplitHostPort(entry) // an entry without a port has that of the options
		if number, err := strconv.Atoi(port); err == nil {
			server.Host = host
			server.Port = number
		}
		servers = append(servers, &server)
	}

	return servers
}

// OpenPrimary returns an Opener that tries the servers of the options in their order, and opens the first one that accepts writes. If
// all that answer are read-only, it opens the first of those. All sessions of the Database go to the selected server.
func OpenPrimary(open Opener) Opener {
	return func(ctx context.Context, o *Options) (Database, error) {
		open := testhook.Or(ctx, open)
		servers := o.Servers()
		if len(servers) == 1 {
			return open(ctx, o)
		}

		var fallback *Options
		var failures []string
		for _, server := range servers {
			db, err := openWritable(ctx, open, server)
			switch {
			case err == nil:
				return db, nil
			case ctx.Err() != nil:
				return nil, ctx.Err()
			case !errors.Is(err, errReadOnly):
				failures = append(failures, err.Error())
			case fallback == nil:
				fallback = server
			}
		}

		if fallback != nil {
			return open(ctx, fallback)
		}
		return nil, &Finding{Text: "none of the servers in database.hostname can be used: " + strings.Join(failures, "; ")}
	}
}

var errReadOnly = errors.New("the server is read-only")

func openWritable(ctx context.Context, open Opener, o *Options) (Database, error) {
	db, err := open(ctx, o)
	if err != nil {
		return nil, err
	}
	replica, ok := db.(Replica)
	if !ok {
		return db, nil
	}

	readOnly, err := replica.ReadOnly(ctx)
	if err == nil && readOnly {
		err = errReadOnly
	}
	if err != nil {
		db.Close()
		return nil, err
	}
	return db, nil
}
