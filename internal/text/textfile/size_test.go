package textfile

import "testing"

func TestSize(t *testing.T) {
	for text, want := range map[string]int64{
		"4096":        4096,
		"2Gi":         2 << 30,
		"2g":          2e9,
		"512MiB":      512 << 20,
		" 1.5 GB ":    15e8,
		"8EiB":        0,
		"7B":          7,
		"":            0,
		"Gi":          0,
		"-1":          0,
		"0":           0,
		"2Gg":         0,
		"NaN":         0,
		"1,5GB":       0,
		"9999999999T": 0,
	} {
		if got, ok := Size(text); got != want || ok != (want > 0) {
			t.Errorf("Size(%q) = %d, %t, want %d", text, got, ok, want)
		}
	}
}
