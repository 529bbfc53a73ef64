package node

import (
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/settings"
)

func TestDoctorQuestionsAnUnlikelyMemoryLimit(t *testing.T) {
	t.Parallel()
	if f := diagnoseMemory(&settings.Settings{MemoryLimit: 384 << 40}); !strings.Contains(f.Problem, "set memory.limit to 75%") {
		t.Errorf("more than the machine has: %+v", f)
	}
	if f := diagnoseMemory(&settings.Settings{MemoryLimit: 64 << 20}); f.Problem != "" || !strings.Contains(f.Note, "at least 256MiB") {
		t.Errorf("too little for a backlog: %+v", f)
	}
	if f := diagnoseMemory(&settings.Settings{MemoryLimit: 256 << 20}); f.Problem != "" || f.Note != "256 MiB" {
		t.Errorf("an ordinary limit: %+v", f)
	}
}
