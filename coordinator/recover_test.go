package coordinator

import (
	"errors"
	"testing"

	"sluice.io/sluice/internal/cluster"
)

func TestRecoverRefusesBesideAWorkingCluster(t *testing.T) {
	t.Parallel()
	const secret = "the secret of all nodes"
	k := newScaled(t, 2, func(_ int, o *Options) { o.Secret = secret })
	k.stop(k.nodes[1])
	k.expect(k.nodes[0])
	o := k.nodes[1].opts
	for _, o.Secret = range []string{secret, "a secret with a mistake"} {
		if err := Recover(o); !errors.Is(err, cluster.ErrConflict) {
			t.Fatalf("with %s: %v", o.Secret, err)
		}
	}

	k.nodes[0].kill()
	if err := Recover(o); err != nil {
		t.Fatal(err)
	}
}
