package capture

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

// namedServer is read-only if its name says so.
type namedServer struct {
	Database
	address string
	open    *int
}

func (s namedServer) ReadOnly(context.Context) (bool, error) {
	return strings.HasPrefix(s.address, "standby"), nil
}

func (s namedServer) Close() { *s.open-- }

func TestOpenPrimary(t *testing.T) {
	for hosts, want := range map[string]string{
		"standby":                   "standby 5432",
		"down,standby:1, primary:2": "primary 2",
		"down,standby:1,standby:2":  "standby 1",
		"down,[::1]":                "::1 5432",
		"down:1,down:2":             "down 1 is down; down 2 is down",
	} {
		sessions := 0
		open := OpenPrimary(func(_ context.Context, o *Options) (Database, error) {
			address := fmt.Sprint(o.Host, " ", o.Port)
			if o.Host == "down" {
				return nil, &Finding{Text: address + " is down"}
			}
			sessions++
			return namedServer{address: address, open: &sessions}, nil
		})

		db, err := open(t.Context(), &Options{Host: hosts, Port: 5432})
		got := fmt.Sprint(err)
		if err == nil {
			got = db.(namedServer).address
			db.Close()
		}
		if !strings.HasSuffix(got, want) || sessions != 0 {
			t.Errorf("%s: got %s and %d open sessions, want %s", hosts, got, sessions, want)
		}
	}
}
