package icebergrest

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// StartReal runs Iceberg's own REST servlet until the test ends, and returns its URL.
func StartReal(tb testing.TB) string {
	tb.Helper()
	port := fmt.Sprint(ports.Free(tb))
	proc.Start(tb, "iceberg", nil, filepath.Join(engines.IcebergHome(tb), "rest", "serve"), port, tb.TempDir())
	url := "http://127.0.0.1:" + port
	Await(tb, url+"/v1/config")
	return url
}

// StartGlue runs moto, which stands for Glue, until the test ends, and returns its URL.
func StartGlue(tb testing.TB) string {
	tb.Helper()
	address := ports.Address(tb)
	host, port, _ := net.SplitHostPort(address)
	proc.Start(tb, "moto", nil, filepath.Join(engines.IcebergHome(tb), "venv", "bin", "moto_server"), "-H", host, "-p", port).Quiet()
	Await(tb, "http://"+address+"/moto-api/")
	return "http://" + address
}

// Await waits until a server answers.
func Await(tb testing.TB, url string) {
	tb.Helper()
	proc.Eventually(tb, 3*time.Minute, url+" answers", func() (bool, string) {
		resp, err := http.Get(url)
		if err != nil {
			return false, err.Error()
		}
		return resp.Body.Close() == nil, ""
	})
}

// AwaitSnapshot waits until the table NAMESPACE.NAME in a REST catalog without a prefix has a snapshot.
func AwaitSnapshot(tb testing.TB, url, name string) {
	tb.Helper()
	namespace, table, _ := strings.Cut(name, ".")
	proc.Eventually(tb, time.Minute, name+" is published", func() (bool, string) {
		resp, err := http.Get(url + "/v1/namespaces/" + namespace + "/tables/" + table)
		if err != nil {
			return false, err.Error()
		}
		defer resp.Body.Close()
		var answer struct{ Metadata Metadata }
		err = json.NewDecoder(resp.Body).Decode(&answer)
		return answer.Metadata.Current().ID != 0, fmt.Sprint(resp.Status, err)
	})
}
