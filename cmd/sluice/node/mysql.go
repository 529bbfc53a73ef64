package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/mysql"
	"sluice.io/sluice/api/query"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/sys/localuser"
)

// mysqlEndpoint serves the lake to clients with the MySQL protocol.
type mysqlEndpoint struct {
	server *mysql.Server
	ln     net.Listener
}

// checkMySQL refuses settings that would give everybody access to rows.
func checkMySQL(s *settings.Settings) error {
	if s.MySQLListen == "" || loopback(s.MySQLListen) || asksCallers(s) || s.Queries == "true" || s.Queries == "false" {
		return nil
	}
	return fmt.Errorf("mysql.listen is %s, which other machines can reach, but authentication is not configured: set access.users, or "+
		"listen on 127.0.0.1", s.MySQLListen)
}

// listenMySQL opens the port if the settings have one. TLS is that of REST.
func (n *Node) listenMySQL(tables query.Options, guard *access.Guard, conf *tls.Config, audit *slog.Logger) error {
	s := n.o.Settings
	if s.MySQLListen == "" {
		return nil
	}

	log := n.loggers.Logger("mysql")
	o := mysql.Options{
		Catalog: tables.Catalog,
		Tables:  tables.Tables,
		Memory:  tables.Memory,
		Shared:  tables.Shared,
		Find:    tables.Find,
		States:  tables.States,
		TLS:     conf,
		Version: n.o.Version,
		Logger:  log,
	}

	if guard != nil {
		o.Enter = enter(guard, audit)
	} else if s.AccessRequired && s.Queries != "true" {
		o.CheckConn = localuser.Check
	}

	ln, err := net.Listen("tcp", s.MySQLListen)
	if err != nil {
		return &ListenError{Setting: "mysql.listen", Address: s.MySQLListen, Err: err}
	}
	n.mysql = &mysqlEndpoint{mysql.New(o), ln}
	log.Info("serving tables over the MySQL protocol", "address", ln.Addr().String(), "tls", conf != nil)
	return nil
}

// enter identifies a client through the guard, as if name and password had come with an HTTP request. A token can be
// used as the password; then the name of the token counts.
func enter(guard *access.Guard, audit *slog.Logger) func(context.Context, mysql.Login) (mysql.Caller, error) {
	return func(ctx context.Context, l mysql.Login) (mysql.Caller, error) {
		r := (&http.Request{Header: http.Header{}, RemoteAddr: l.Remote, TLS: l.TLS}).WithContext(ctx)
		switch {
		case strings.HasPrefix(l.Password, "slc_"):
			r.Header.Set("Authorization", "Bearer "+l.Password)
		case l.Password != "":
			r.SetBasicAuth(l.User, l.Password)
		}

		c, err := guard.Who(r)
		refused := func(err error) {
			if no, ok := errors.AsType[*access.Refusal](err); ok {
				audit.Warn("refused", "caller", c.Name, "address", l.Remote, "method", "MYSQL", "status", no.Status, "reason", no.Reason, "detail",
					no.Detail)
			}
		}
		if err != nil {
			refused(err)
			return mysql.Caller{}, err
		}

		return mysql.Caller{
			Name:    c.Name,
			Reads:   func(table string) error { return guard.Reads(c, table) },
			Refused: refused,
			Watch: func(ctx context.Context) error {
				err := guard.Watch(ctx, c, nil)
				refused(err)
				return err
			},
		}, nil
	}
}
