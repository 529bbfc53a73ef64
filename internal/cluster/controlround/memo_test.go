package controlround

import (
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhenAResultIsDerivedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var memo Memo[string]
		for _, step := range []struct {
			name, connector, password string
			after                     time.Duration
			want                      string // the step whose result is returned
		}{
			{"first", "a", "${topic}", 0, "first"},
			{"another connector", "b", "one", 0, "another connector"},
			{"unchanged", "a", "${topic}", time.Minute, "first"},
			{"invalid", "a", "${file:db:password}", 0, "invalid"},
			{"a reference", "a", "${file:db:password}", 0, "a reference"},
			{"the next round", "a", "${file:db:password}", 3 * time.Second, "a reference"},
			{"the secret may be new", "a", "${file:db:password}", 7 * time.Second, "the secret may be new"},
			{"expired", "b", "one", time.Hour, "expired"},
		} {
			time.Sleep(step.after)
			c := cluster.Connector{Name: step.connector, Config: map[string]string{"password": step.password}}
			got := memo.Get(c, func() (string, bool) { return step.name, step.name != "invalid" })
			expect.Equal(t, got, step.want, step.name)
		}
	})
}
