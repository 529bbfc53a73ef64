package spelling

import "testing"

func TestNearest(t *testing.T) {
	known := []string{"bootstrap.servers", "client.id", "sasl.mechanism"}
	for _, c := range []struct {
		name string
		most int
		want string
	}{
		{"bootstrap.server", 2, "bootstrap.servers"},
		{"BOOTSTRAP_SERVERS", 0, "bootstrap.servers"},
		{"cleint.id", 1, "client.id"}, // a swap is one edit
		{"client", 2, ""},
		{"sasl.mecanisms", 2, "sasl.mechanism"},
		{"", 2, ""},
	} {
		if got := Nearest(c.name, known, c.most); got != c.want {
			t.Errorf("Nearest(%q, %d) = %q, want %q", c.name, c.most, got, c.want)
		}
	}
}
