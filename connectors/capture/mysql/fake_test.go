package mysql

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/recording"
)

// fakeServer stands for servers that are not recorded: other versions, other startup options, and faulty ones.
type fakeServer struct {
	mariaDB bool
	// tls is nil if the server offers none. With onlyTLS it refuses other sessions.
	tls     *tls.Config
	onlyTLS bool
	// events are sent after a request for the log.
	events [][]byte

	mu sync.Mutex
	// answers has rows, or the number of an error, for the statements that contain a text. The longest such text counts. Other statements
	// succeed without rows.
	answers map[string]any
	// secure reports whether the last session used TLS, and dump is the last request for the log.
	secure bool
	dump   []byte
}

// table returns rows whose values are separated by bars.
func table(rows ...string) (out [][]string) {
	for _, row := range rows {
		out = append(out, strings.Split(row, "|"))
	}
	return out
}

// namedRows are rows with the names of their columns.
type namedRows struct {
	columns string // separated by bars
	rows    [][]string
}

var usualAnswers = map[string]any{
	"CURRENT_USER(), @@lower_case": table("7|app@%|0"),
	"SELECT @@server_uuid":         table("7"),
	"SELECT @@global.server_id":    table("7"),
	"SELECT @@global.read_only":    table("0|0"),
	"SELECT @@global.gtid":         table("|"),
	"SHOW BINARY LOG STATUS":       table("b.000001|1000||"),
	"SHOW MASTER STATUS":           table("b.000001|1000||"),
	"SHOW BINARY LOGS":             table("b.000001|1000"),
	"SCHEMATA":                     table("d"),
	"information_schema.TABLES":    table("d|t|BASE TABLE|InnoDB|0|1790000000"),
	"SELECT UNIX_TIMESTAMP()":      table("1790000100"),
	".COLUMNS":                     table("d|t|id|int|int|NO|10|0||||0||PRI|select"),
	".STATISTICS":                  table("d|t|PRIMARY|id"),
	".COLLATIONS":                  table("63|binary"),
}

// answer changes what the server answers from now on.
func (s *fakeServer) answer(text string, result any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.answers == nil {
		s.answers = map[string]any{}
	}
	s.answers[text] = result
}

func (s *fakeServer) lastSession() (secure bool, dump []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.secure, s.dump
}

func (s *fakeServer) options(t *testing.T) *capture.Options {
	return &capture.Options{Name: "shop", Host: "127.0.0.1", Port: recording.Listen(t, s.serve).Port, User: "app", TempDir: t.TempDir()}
}

// connect returns a fixture without an application.
func (s *fakeServer) connect(t *testing.T) *fixture {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	f := &fixture{T: t, ctx: ctx, schema: "d", o: s.options(t)}
	f.db = f.connect(f.o)
	t.Cleanup(f.closeLog)
	return f
}

var (
	okBody  = []byte{gomysql.OK_HEADER, 0, 0, 2, 0, 0, 0}
	eofBody = []byte{gomysql.EOF_HEADER, 0, 0, 2, 0}
)

func (s *fakeServer) greeting() []byte {
	version, flags := "8.0.40", gomysql.CLIENT_PROTOCOL_41|gomysql.CLIENT_SECURE_CONNECTION|gomysql.CLIENT_PLUGIN_AUTH
	if s.mariaDB {
		version = "11.4.5-MariaDB"
	}
	if s.tls != nil {
		flags |= gomysql.CLIENT_SSL
	}

	b := []byte("\x0a" + version + "\x00\x01\x00\x00\x00saltsalt\x00")
	b = append(binary.LittleEndian.AppendUint16(b, uint16(flags)), 45, 2, 0)
	b = append(binary.LittleEndian.AppendUint16(b, uint16(flags>>16)), 21)
	return packet(0, slices.Concat(b, make([]byte, 10), []byte("saltsaltsalt\x00mysql_native_password\x00")))
}

func (s *fakeServer) serve(_ int, client net.Conn) {
	_, _ = client.Write(s.greeting()) // The next read notices a lost connection, here and below.
	p := readPacket(client)
	secure := len(p) == 4+32 // A request for TLS has only the first fields of a login.
	if secure {
		client = tls.Server(client, s.tls)
		p = readPacket(client)
	}
	if p == nil {
		return
	}
	if s.onlyTLS && !secure {
		_, _ = client.Write(errorPacket(2, 3159, "Connections using insecure transport are prohibited"))
		return
	}

	s.mu.Lock()
	s.secure = secure
	s.mu.Unlock()
	_, _ = client.Write(packet(int(p[3])+1, okBody))
	for p = readPacket(client); !isQuit(p); p = readPacket(client) {
		_, _ = client.Write(s.respond(p[4:]))
	}
}

func (s *fakeServer) respond(request []byte) (out []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if request[0] != gomysql.COM_QUERY {
		s.dump = request
		for _, e := range s.events {
			out = append(out, packet(1, e)...)
		}
		return out
	}

	var result any
	longest := 0
	for _, answers := range []map[string]any{usualAnswers, s.answers} {
		for text, a := range answers {
			if len(text) >= longest && strings.Contains(string(request), text) {
				longest, result = len(text), a
			}
		}
	}

	if rows, ok := result.([][]string); ok {
		result = namedRows{rows: rows}
	}

	switch result := result.(type) {
	case int:
		return errorPacket(1, uint16(result), "the server refuses")
	case namedRows:
		out = packet(1, []byte{1})
		for name := range strings.SplitSeq(result.columns, "|") {
			out = append(out, packet(2, append([]byte("\x03def\x00\x00\x00"), gomysql.PutLengthEncodedString([]byte(name))...))...)
		}

		out = append(out, packet(3, eofBody)...)
		for _, row := range result.rows {
			var b []byte
			for _, value := range row {
				b = append(b, gomysql.PutLengthEncodedString([]byte(value))...)
			}
			out = append(out, packet(4, b)...)
		}
		return append(out, packet(5, eofBody)...)
	}

	return packet(1, okBody)
}
