package s3

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// startSeaweedFS runs all parts of SeaweedFS in one process, and waits until its bucket takes objects.
func startSeaweedFS(tb testing.TB, bin, dir, addr string) *proc.Process {
	tb.Helper()
	host, s3Port, _ := net.SplitHostPort(addr) // it is valid
	args := []string{"server", "-dir=" + dir, "-ip=" + host, "-ip.bind=" + host, "-master.telemetry=false", "-master.peers=none",
		"-master.volumeSizeLimitMB=256", "-volume.max=20", "-volume.minFreeSpace=0", "-s3", "-s3.port.iceberg=0"}
	portOf := map[string]string{"s3.port": s3Port}
	for flag := range strings.FieldsSeq("master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc s3.port.grpc") {
		portOf[flag] = fmt.Sprint(ports.Free(tb))
	}

	for flag, port := range portOf {
		args = append(args, "-"+flag+"="+port)
		tb.Cleanup(func() {
			sockets, _ := filepath.Glob("/tmp/seaweedfs-*-" + port + ".sock") // No flag moves all of them.
			for _, socket := range sockets {
				_ = os.Remove(socket)
			}
		})
	}

	p := proc.Start(tb, "seaweedfs", []string{"AWS_ACCESS_KEY_ID=" + user, "AWS_SECRET_ACCESS_KEY=" + secret}, bin, args...)
	at := func(part, path string) string { return "http://" + net.JoinHostPort(host, portOf[part+".port"]) + path }

	// Creating the first volumes may take over ten seconds, which no write of a test should have to wait for. A directory in /buckets is a
	// bucket, and the first object creates it.
	object := at("filer", "/buckets/"+Bucket+"/ready")
	for _, step := range []struct{ method, url string }{
		{http.MethodPost, at("master", "/vol/grow?count=2&collection="+Bucket)}, {http.MethodPut, object}, {http.MethodDelete, object},
	} {
		proc.Eventually(tb, time.Minute, "seaweedfs answers "+step.method+" "+step.url, func() (bool, string) {
			request, err := http.NewRequestWithContext(tb.Context(), step.method, step.url, strings.NewReader("ready"))
			if err != nil {
				tb.Fatal(err)
			}
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return false, err.Error()
			}
			defer response.Body.Close()

			return response.StatusCode < http.StatusMultipleChoices, response.Status
		})
	}

	return p
}
