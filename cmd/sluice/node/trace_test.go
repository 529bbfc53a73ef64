package node

import (
	"log/slog"
	"testing"

	"sluice.io/sluice/api/loggers"
	"sluice.io/sluice/cmd/sluice/settings"
)

// TestTracerOfTheEnvironment checks that invalid tracing variables in the environment, which may be meant for other
// programs, do not prevent a node from starting. Invalid settings of its own do.
func TestTracerOfTheEnvironment(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "collector:4317")
	n := &Node{log: slog.New(slog.DiscardHandler), loggers: loggers.New(slog.DiscardHandler)}
	if e, err := n.tracer(&settings.Settings{}); e != nil || err != nil {
		t.Errorf("by the environment: %v %v", e, err)
	}
	if _, err := n.tracer(&settings.Settings{OTelEndpoint: "collector:4317"}); err == nil {
		t.Error("a wrong otel.endpoint is accepted")
	}
}
