package mysql

import (
	"context"
	"crypto/tls"
	"net/http/httptest"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
)

// stuck is a catalog in which the table gold.stuck opens only when its query ends.
type stuck struct {
	sql.Catalog
	began, ended chan struct{}
}

func (s stuck) Table(ctx context.Context, name []string) (*delta.Table, error) {
	if name[1] == "stuck" {
		s.began <- struct{}{}
		<-ctx.Done()
		s.ended <- struct{}{}
	}
	return s.Catalog.Table(ctx, name)
}

func TestAStatementEndsWhenItsClientLeaves(t *testing.T) {
	t.Parallel()
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	o := shop(t)
	lake := stuck{o.Catalog, make(chan struct{}, 1), make(chan struct{}, 1)}
	o.Catalog, o.TLS = lake, &tls.Config{Certificates: certified.TLS.Certificates}

	address := start(t, o)
	for _, conf := range []*tls.Config{nil, {InsecureSkipVerify: true}} {
		for _, command := range []byte{comQuery, comPrepare} {
			for _, quits := range []bool{false, true} {
				c, err := connect(t, address, login{user: "ana", tls: conf})
				c.must(err)
				for range 3 { // watching does no harm to the connection
					_, err := c.query("SELECT * FROM gold.revenue")
					c.must(err)
				}

				c.seq = 0
				c.must(c.send(append([]byte{command}, "SELECT * FROM gold.stuck"...)))
				<-lake.began
				c.seq = 0
				if quits {
					c.must(c.send([]byte{comQuit}))
				}
				if secure, ok := c.conn.(*tls.Conn); ok && !quits { // as a process that is killed
					c.conn = secure.NetConn()
				}

				c.must(c.conn.Close())
				select {
				case <-lake.ended:
				case <-time.After(time.Minute):
					t.Fatalf("TLS %v, command %d, quits %v: the statement goes on", conf != nil, command, quits)
				}
			}
		}
	}
}

func TestStatementsWithoutRowsOfTheLakeDoNotWait(t *testing.T) {
	t.Parallel()
	s := New(shop(t))
	for range maxQueries {
		s.slots <- struct{}{}
	}
	c, err := connect(t, serve(t, s), login{user: "ana", database: "gold"})
	c.must(err)
	defer time.AfterFunc(time.Minute, func() { _ = c.conn.Close() }).Stop()

	for _, text := range []string{"select 1", "SELECT @@version FROM dual", "SHOW PROCESSLIST", "SHOW TABLES", "DESCRIBE revenue"} {
		if _, err := c.query(text); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}
