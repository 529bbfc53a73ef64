package clusterport

import (
	"context"
	"errors"
	"testing"

	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/testkit/expect"
)

var errRefused = errors.New("refused")

// smallest has only methods of worker.Ownership. It records releases, and refuses that of epoch 1.
type smallest map[ownership.TaskID]uint64

func (smallest) Owned() ([]ownership.Connector, []ownership.Assignment, <-chan struct{}) {
	return []ownership.Connector{{Name: "a"}, {Name: "b"}}, make([]ownership.Assignment, 1), nil
}

func (s smallest) Release(_ context.Context, id ownership.TaskID, epoch uint64) error {
	s[id] = epoch
	if epoch == 1 {
		return errRefused
	}
	return nil
}

func TestTheSmallestClusterGetsFallbacks(t *testing.T) {
	released := smallest{}
	c := Adapt(released)

	expect.Equal(t, c.Connectors(), []ownership.Connector{{Name: "a"}, {Name: "b"}})
	expect.Equal(t, expect.Must(c.Status("a")).Tasks, nil)
	expect.Equal(t, len(c.Topics("a"))+len(c.Assignments())+len(c.Standbys())+len(c.Members()), 0)
	expect.Equal(t, HasTopics(released), false)
	expect.Equal(t, c.ClusterID(), "")
	expect.Equal(t, c.CanRequire(99), true)
	expect.ErrorIs(t, c.Require(t.Context(), 1), ErrNoVersions)

	epochs := smallest{{Connector: "a"}: 1, {Connector: "b"}: 2}
	expect.ErrorIs(t, c.ReleaseAll(t.Context(), epochs), errRefused)
	expect.Equal(t, released, epochs)
}

type upgrading struct{}

func (upgrading) CanRequire(version uint32) bool        { return version <= 10 }
func (upgrading) Require(context.Context, uint32) error { return errRefused }
func (upgrading) Topics(name string) []ownership.Topic  { return []ownership.Topic{{Name: name}} }

func TestAClusterKeepsTheMethodsThatItHas(t *testing.T) {
	c := Adapt(upgrading{})

	expect.Equal(t, []bool{c.CanRequire(10), c.CanRequire(11)}, []bool{true, false})
	expect.ErrorIs(t, c.Require(t.Context(), 11), errRefused)
	expect.Equal(t, c.Topics("a"), []ownership.Topic{{Name: "a"}})
	expect.Equal(t, HasTopics(upgrading{}), true)
}
