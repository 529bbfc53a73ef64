package localuser

import (
	"errors"
	"net"
	"os"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func connect(t testing.TB, address string) (client, server net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()

	client, err = net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}

	server, err = ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	return client, server
}

func TestTheOwnerOfAConnectionIsFound(t *testing.T) {
	addresses := []string{"127.0.0.1:0", "127.0.0.2:0"}
	if ln, err := net.Listen("tcp", "[::1]:0"); err == nil {
		_ = ln.Close()
		addresses = append(addresses, "[::1]:0")
	}

	for _, address := range addresses {
		_, server := connect(t, address)
		uid := expect.Must(owner(server.LocalAddr().String(), server.RemoteAddr().String()))
		expect.Equal(t, uid, os.Geteuid(), address)
	}
}

// The kernel reports root as the owner of a closed socket, while its request can still be read.
func TestAClientThatHasClosedIsRefused(t *testing.T) {
	client, server := connect(t, "127.0.0.1:0")
	before := WithConn(t.Context(), server)
	if err := errors.Join(CheckContext(before), client.Close()); err != nil {
		t.Fatal(err)
	}

	if err := CheckContext(WithConn(t.Context(), server)); !errors.Is(err, errClosed) {
		t.Errorf("a closed client: %v", err)
	}
	if err := CheckContext(before); err != nil {
		t.Errorf("the connection was checked again: %v", err)
	}
}

func TestAListenerIsNotTakenForAClient(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()

	if _, err := owner("127.0.0.1:1", ln.Addr().String()); !errors.Is(err, errClosed) {
		t.Errorf("got %v", err)
	}
}

func TestOnlyMembersOfTheGroupAreAdmitted(t *testing.T) {
	if err := checkGroup("0", "0"); err != nil {
		t.Error(err)
	}
	if err := checkGroup("0", "54321"); err == nil || !strings.Contains(err.Error(), "usermod -aG 54321 root") {
		t.Errorf("got %v", err)
	}
}

func BenchmarkCheck(b *testing.B) {
	_, server := connect(b, "127.0.0.1:0")
	for b.Loop() {
		if err := Check(server); err != nil {
			b.Fatal(err)
		}
	}
}
