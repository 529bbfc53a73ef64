package clusterport

import (
	"context"
	"errors"

	"sluice.io/sluice/internal/ownership"
)

// ErrNoVersions is returned by Require if an adapted cluster lacks that method.
var ErrNoVersions = errors.New("this cluster cannot check that all its nodes are upgraded")

// Adapt returns a Cluster for a value that was passed to a released API. A node's coordinator is returned as it is. The smaller cluster
// of another program gets a fallback for each method that it lacks. Those of Owned, Connectors and ReleaseAll need a worker.Ownership.
func Adapt(cluster any) Cluster {
	if complete, ok := cluster.(Cluster); ok {
		return complete
	}
	o, _ := cluster.(owner)
	return adapter{o, cluster}
}

// HasTopics reports whether a cluster can list topics without a fallback.
func HasTopics(cluster any) bool {
	_, ok := cluster.(topicLister)
	return ok
}

type owner interface {
	Owned() ([]ownership.Connector, []ownership.Assignment, <-chan struct{})
	Release(ctx context.Context, id ownership.TaskID, epoch uint64) error
}

type topicLister interface {
	Topics(connector string) []ownership.Topic
}

type adapter struct {
	owner
	cluster any
}

func (a adapter) Connectors() []ownership.Connector {
	if c, ok := a.cluster.(interface{ Connectors() []ownership.Connector }); ok {
		return c.Connectors()
	}
	all, _, _ := a.Owned()
	return all
}

func (a adapter) Status(connector string) (ownership.ConnectorStatus, error) {
	if c, ok := a.cluster.(interface {
		Status(string) (ownership.ConnectorStatus, error)
	}); ok {
		return c.Status(connector)
	}
	return ownership.ConnectorStatus{}, nil
}

func (a adapter) Topics(connector string) []ownership.Topic {
	if c, ok := a.cluster.(topicLister); ok {
		return c.Topics(connector)
	}
	return nil
}

func (a adapter) Assignments() []ownership.Assignment {
	if c, ok := a.cluster.(interface{ Assignments() []ownership.Assignment }); ok {
		return c.Assignments()
	}
	return nil
}

func (a adapter) Standbys() []ownership.Standby {
	if c, ok := a.cluster.(interface{ Standbys() []ownership.Standby }); ok {
		return c.Standbys()
	}
	return nil
}

func (a adapter) ReleaseAll(ctx context.Context, epochs map[ownership.TaskID]uint64) error {
	if c, ok := a.cluster.(interface {
		ReleaseAll(context.Context, map[ownership.TaskID]uint64) error
	}); ok {
		return c.ReleaseAll(ctx, epochs)
	}

	var errs []error
	for id, epoch := range epochs {
		errs = append(errs, a.Release(ctx, id, epoch))
	}
	return errors.Join(errs...)
}

func (adapter) Patch(context.Context, string, map[string]*string) (ownership.Connector, error) {
	return ownership.Connector{}, errors.New("this cluster does not let tasks change connectors")
}

func (a adapter) ClusterID() string {
	if c, ok := a.cluster.(interface{ ClusterID() string }); ok {
		return c.ClusterID()
	}
	return ""
}

func (a adapter) Members() []ownership.Member {
	if c, ok := a.cluster.(interface{ Members() []ownership.Member }); ok {
		return c.Members()
	}
	return nil
}

func (a adapter) CanRequire(version uint32) bool {
	c, ok := a.cluster.(interface{ CanRequire(uint32) bool })
	return !ok || c.CanRequire(version)
}

func (a adapter) Require(ctx context.Context, version uint32) error {
	if c, ok := a.cluster.(interface {
		Require(context.Context, uint32) error
	}); ok {
		return c.Require(ctx, version)
	}
	return ErrNoVersions
}
