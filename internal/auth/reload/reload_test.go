package reload

import (
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestValueFollowsValidContent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "number")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	write("1")
	loads := 0
	v, err := New(func() (int, error) {
		loads++
		text, _ := os.ReadFile(path)
		return strconv.Atoi(string(text))
	}, path)
	if err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	log := slog.New(slog.NewTextHandler(&out, nil))
	for i, step := range []struct {
		content              string
		value, loads, errors int
	}{{"1", 1, 1, 0}, {"2", 2, 2, 0}, {"2", 2, 2, 0}, {"x", 2, 3, 1}, {"x", 2, 4, 1}, {"3", 3, 5, 1}, {"x", 3, 6, 2}} {
		write(step.content)
		value := v.Get(log)
		if errors := strings.Count(out.String(), "ERROR"); value != step.value || loads != step.loads || errors != step.errors {
			t.Errorf("step %d: value %d after %d loads and %d errors, want %+v", i, value, loads, errors, step)
		}
	}
}
