package catalog

import (
	"testing"

	"sluice.io/sluice/internal/testkit/httppool"
)

func TestMain(m *testing.M) {
	httppool.Protect()
	m.Run()
}
