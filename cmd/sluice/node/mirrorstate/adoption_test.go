package mirrorstate

import (
	"errors"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
)

func TestAdoptionFormat(t *testing.T) {
	const key, golden = "_sluice/adopted/shop.json", `{"version":1,"cluster":"c1","stage":"done"}` + "\n"
	lake := mem.New("lake")
	if err := errors.Join(CheckNotAdopted(t.Context(), lake, "shop"), SaveAdoption(t.Context(), lake, "shop", "c1", Done)); err != nil {
		t.Fatal(err)
	}
	if text, err := lake.Get(t.Context(), key); err != nil || string(text) != golden {
		t.Fatalf("the lake has %s: %v", text, err)
	}

	for text, want := range map[string]string{
		golden: "manage the connectors there",
		`{"version":1,"cluster":"c1","stage":"begun"}`: "run `sluice cluster adopt shop` again",
		`{"version":1,"cluster":"c1","stage":"moved"}`: "run `sluice cluster adopt shop` again",
		`{"version":2}`: "newer release",
		`{"vers`:        "damaged",
	} {
		if err := lake.Put(t.Context(), key, []byte(text)); err != nil {
			t.Fatal(err)
		}
		if err := CheckNotAdopted(t.Context(), lake, "shop"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %s the error is %v", text, err)
		}
	}
}
