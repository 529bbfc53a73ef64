package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
)

// thawingOutput ends an outage once a command has printed a text.
type thawingOutput struct {
	strings.Builder
	awaited string
	thaw    func()
}

func (o *thawingOutput) Write(p []byte) (int, error) {
	if strings.Contains(string(p), o.awaited) {
		o.thaw()
	}
	return o.Builder.Write(p)
}

// serveFrozen returns a server that answers only the route about the node until it is thawed, and not even that if about is empty.
func serveFrozen(t *testing.T, about string) (url string, thaw func()) {
	thawed := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/sluice/v1" && about != "" {
			fmt.Fprint(w, about)
			return
		}

		select {
		case <-thawed:
		case <-r.Context().Done():
		}
		w.WriteHeader(http.StatusForbidden)
	}))

	thaw = sync.OnceFunc(func() { close(thawed) })
	giveUp := time.AfterFunc(time.Minute, thaw)
	t.Cleanup(func() {
		giveUp.Stop()
		thaw()
		server.Close()
	})
	return server.URL, thaw
}

func TestCommandsSayWhatTheyWaitFor(t *testing.T) {
	// A parallel test might leave a request to its lake unanswered, which all commands of the process would report.
	const silentLake = `{"silent_storage":"minio:9000"}`
	for _, c := range []struct{ command, about, want string }{
		{"connector list", "", "waiting: the node at http://127.0.0.1"},
		{"table info orders", silentLake, "waiting: the object storage at minio:9000 does not answer the node"},
		{"table wait orders --timeout 6s", silentLake, "--timeout has ended after 6s: the object storage at minio:9000"},
	} {
		t.Run(c.command, func(t *testing.T) {
			t.Parallel()
			url, thaw := serveFrozen(t, c.about)
			stderr := &thawingOutput{awaited: c.want, thaw: thaw}
			environ := []string{"SLUICE_URL=" + url, "HOME=" + t.TempDir()}

			Main(Streams{In: strings.NewReader(""), Out: &strings.Builder{}, Err: stderr}, environ, strings.Fields(c.command), "")
			expect.Contains(t, stderr.String(), c.want)
		})
	}
}

func TestACommandReportsTheLakeThatItReadsItself(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	url, thaw := serveFrozen(t, "")
	want := "waiting: the object storage at " + strings.TrimPrefix(url, "http://") + " does not answer\n"
	stderr := &thawingOutput{awaited: want, thaw: thaw}

	args := []string{"table", "info", "s3://lake/silver/orders?anonymous=true&region=us-east-1&endpoint=" + url}
	Main(Streams{In: strings.NewReader(""), Out: &strings.Builder{}, Err: stderr}, []string{"HOME=" + t.TempDir()}, args, "")
	expect.Contains(t, stderr.String(), want)
}
