package settings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestEachSettingHasItsOwnPlace gives each setting alone the same value as the others of its kind. Two that are stored in
// one field have equal results, and one that is not stored has the result of none.
func TestEachSettingHasItsOwnPlace(t *testing.T) {
	samples := map[Kind]string{Address: "host:1234", List: "host:1234", URL: "s3://bucket", Size: "1GiB", Duration: "7s", Switch: "true"}
	names := names()
	for _, p := range Prefixes {
		names = append(names, p.Name+"x")
	}

	empty := func() *Settings {
		return &Settings{Kafka: map[string]string{}, Converters: map[string]string{}, AccessRequired: true, ConfirmsReveals: true}
	}
	seen := map[string]string{fmt.Sprintf("%+v", empty()): "no setting"}
	for _, name := range names {
		d, _ := find(name)
		value := cmp.Or(samples[d.Kind], "sixteen-characters")
		if i := slices.IndexFunc(d.Choices, func(c string) bool { return c != d.Default }); i >= 0 {
			value = d.Choices[i]
		}
		if d.Kind == Switch && d.Default == value {
			value = "false"
		}

		s := empty()
		if err := d.apply(s, assignment{name, value, "test"}); err != nil {
			t.Error(err)
		}
		result := fmt.Sprintf("%+v", s)
		if other, ok := seen[result]; ok {
			t.Errorf("%s=%s has the effect of %s", name, value, other)
		}
		seen[result] = name
	}
}

func TestKindDoesNotChooseTheField(t *testing.T) {
	var wait time.Duration
	var cache int64
	var s Settings
	for value, d := range map[string]Definition{
		"7s":   {Name: "wait", Kind: Duration, set: as(duration, func(*Settings) *time.Duration { return &wait })},
		"1GiB": {Name: "cache", Kind: Size, set: as(size, func(*Settings) *int64 { return &cache })},
	} {
		if err := d.apply(&s, assignment{d.Name, value, "test"}); err != nil {
			t.Fatal(err)
		}
	}

	if wait != 7*time.Second || cache != 1<<30 || s.ShutdownTimeout != 0 || s.MemoryLimit != 0 {
		t.Errorf("wait %v, cache %d, shutdown.timeout %v, memory.limit %d", wait, cache, s.ShutdownTimeout, s.MemoryLimit)
	}
}

func TestErrorHidesTheSecret(t *testing.T) {
	_, err := Load(Sources{Flags: map[string]string{"cluster.secret": "hunter2"}})
	if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "cluster.secret has 7 characters") {
		t.Errorf("a short secret: %v", err)
	}
}
