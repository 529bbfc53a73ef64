//go:build real

package e2e

import (
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/s3"
)

// TestSecondDayOnS3 is TestSecondDay with the lake in MinIO.
func TestSecondDayOnS3(t *testing.T) {
	server := s3.Start(t, "minio")
	for k, v := range server.Env() {
		t.Setenv(k, v)
	}
	b := broker.Start(t)
	n := newNode(t, b.Servers())
	n.lake = server.URL("shop")
	n.env = []string{"SLUICE_LAKE_URL=" + n.lake}
	playSecondDay(t, b, n)
}
