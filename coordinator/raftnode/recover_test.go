package raftnode

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestARecoveredNodeIsTheOnlyVoterAtItsNewAddress(t *testing.T) {
	o := Options{ID: "n1", Address: "old", Dir: t.TempDir(), Network: NewNetwork(), Machine: nothing{}}
	n := expect.Must(Open(o))
	expect.NoError(t, n.Bootstrap())
	expect.NoError(t, n.Close())

	o.Address = "new"
	expect.NoError(t, Recover(o))

	n = expect.Must(Open(o))
	expect.Equal(t, n.Servers(), []Server{{ID: "n1", Address: "new", Voter: true}})
	expect.NoError(t, n.Close())
}
