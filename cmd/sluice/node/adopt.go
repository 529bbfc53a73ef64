package node

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"sluice.io/sluice/api"
	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
)

// adopter implements `sluice cluster adopt`. The lake records the stage of each adoption, so any node can continue it after a failure.
type adopter struct {
	n *Node
	// busy is a mutex that keeps a repeated request from overlapping with one that its client has given up.
	busy chan struct{}
}

var _ api.Adopter = adopter{}

// adoption is one attempt to adopt a mirror.
type adoption struct {
	n      *Node
	lake   objstore.Bucket
	mirror string
	saved  *mirrorstate.State
	// connectors are those that the cluster does not have yet.
	connectors []cluster.Connector
	remarks    []string
}

// Adopt implements api.Adopter.
func (ad adopter) Adopt(ctx context.Context, mirror string, set map[string]map[string]string) (api.Adopted, error) {
	select {
	case ad.busy <- struct{}{}:
	case <-ctx.Done():
		return api.Adopted{}, ctx.Err()
	}
	defer func() { <-ad.busy }()

	a, err := ad.n.openAdoption(ctx, mirror)
	if err != nil {
		return api.Adopted{}, err
	}

	stage, err := a.stage(ctx)
	if err != nil {
		return api.Adopted{}, err
	}
	if stage == mirrorstate.Done {
		return api.Adopted{Message: "This cluster has already adopted the mirror " + mirror + ", so nothing has changed."}, nil
	}
	if err := a.plan(ctx, set, stage == mirrorstate.Moved); err != nil {
		return api.Adopted{}, err
	}

	if stage != mirrorstate.Moved {
		if err := a.moveProgress(ctx); err != nil {
			return api.Adopted{}, err
		}
	}
	if err := a.create(ctx); err != nil {
		return api.Adopted{}, a.unfinished(err)
	}
	return a.outcome(), nil
}

// openAdoption reads what a mirror has saved in the node's lake.
func (n *Node) openAdoption(ctx context.Context, mirror string) (*adoption, error) {
	s := n.o.Settings
	if n.isMirror() {
		return nil, cluster.Errorf(cluster.ErrInvalid, "this node is a mirror: use --url to specify a node that was started with `sluice "+
			"serve`")
	}
	if s.LakeURL == "" {
		return nil, cluster.Errorf(cluster.ErrInvalid, "this node has no lake.url: start the nodes with the mirror's lake.url")
	}
	if err := n.coord.Sync(ctx); err != nil {
		return nil, err
	}

	lake, err := n.lakes.get(ctx, s.LakeURL)
	if err != nil {
		return nil, err
	}
	saved, err := mirrorstate.Load(ctx, lake, mirror)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, unknownMirror(ctx, lake, mirror)
	}
	return &adoption{n: n, lake: lake, mirror: mirror, saved: saved}, err
}

func unknownMirror(ctx context.Context, lake objstore.Bucket, mirror string) error {
	names, err := mirrorstate.Names(ctx, lake)
	if err != nil {
		return err
	}
	if len(names) > 0 {
		return cluster.Errorf(cluster.ErrNotFound, "the lake %s has no mirror named %s: choose one of %s", lake.URL(), mirror,
			strings.Join(names, ", "))
	}

	return cluster.Errorf(cluster.ErrNotFound, "the lake %s has no mirror: copy the mirror's whole lake there, including the directory "+
		"_sluice. A mirror of an earlier release must first run once with this release", lake.URL())
}

// stage returns how far earlier attempts have come, or "" if there were none.
func (a *adoption) stage(ctx context.Context) (mirrorstate.Stage, error) {
	record, err := mirrorstate.LoadAdoption(ctx, a.lake, a.mirror)
	if err != nil || record == nil {
		return "", err
	}
	if record.Stage != mirrorstate.Begun && record.Cluster != a.n.coord.ClusterID() {
		return "", cluster.Errorf(cluster.ErrConflict, "the cluster %s has adopted the mirror %s, so the progress in the lake is out of "+
			"date. If this cluster replaces that one, give it the same Kafka cluster, and create the connectors with `sluice cluster "+
			"restore --from-lake`", record.Cluster, a.mirror)
	}
	return record.Stage, nil
}

func (a *adoption) reach(ctx context.Context, stage mirrorstate.Stage) error {
	return mirrorstate.SaveAdoption(ctx, a.lake, a.mirror, a.n.coord.ClusterID(), stage)
}

// unfinished adds the way forward to an error after which the mirror may be unable to run.
func (a *adoption) unfinished(err error) error {
	return fmt.Errorf("%w. The adoption has already started: fix the problem, and run `sluice cluster adopt %s` again", err, a.mirror)
}

// moveProgress ends the mirror, and prepares Kafka and the bronze tables for its connectors. Whatever can be refused is refused first.
func (a *adoption) moveProgress(ctx context.Context) error {
	progress, err := a.n.connectors.NewAdoption(a.connectors, "the cluster "+a.n.coord.ClusterID())
	if err != nil {
		return err
	}
	withoutProgress, err := progress.Prepare(ctx)
	if err != nil {
		return err
	}

	for _, name := range withoutProgress {
		if len(a.saved.Connector(name).Declared) > 0 { // a source that was added through the node may never have run
			return cluster.Errorf(cluster.ErrConflict, "neither the lake nor this Kafka cluster contains the progress of source %s, so its "+
				"tables would be copied again. If the mirror used Kafka, start the nodes with the same kafka.bootstrap.servers. Otherwise run the "+
				"mirror with this release until _sluice/sources in its lake contains the source", name)
		}
	}

	if err := a.reach(ctx, mirrorstate.Begun); err != nil {
		return a.unfinished(err)
	}
	if err := a.checkUnchanged(ctx); err != nil {
		return a.unfinished(err)
	}

	remarks, err := progress.Move(ctx)
	if err == nil {
		err = a.reach(ctx, mirrorstate.Moved)
	}
	if err != nil {
		return a.unfinished(err)
	}
	a.remarks = append(a.remarks, remarks...)
	return nil
}

// checkUnchanged returns an error if a running mirror has saved a change during the checks. From the stage Begun on it saves none.
func (a *adoption) checkUnchanged(ctx context.Context) error {
	now, err := mirrorstate.Load(ctx, a.lake, a.mirror)
	if err != nil || reflect.DeepEqual(now, a.saved) {
		return err
	}
	return cluster.Errorf(cluster.ErrConflict, "the mirror is running, and its connectors were changed just now")
}

// create gives the cluster the connectors and dashboards that it does not have yet.
func (a *adoption) create(ctx context.Context) error {
	a.n.restoring.begin()
	for _, c := range a.n.sourcesLast(a.connectors) {
		if _, err := a.n.coord.Create(ctx, c.Name, c.Config, c.Target); err != nil && !errors.Is(err, cluster.ErrExists) {
			return fmt.Errorf("create the connector %s: %w", c.Name, err)
		}
	}

	if _, err := a.n.addDashboards(ctx, a.saved.Dashboards); err != nil {
		return err
	}
	return a.reach(ctx, mirrorstate.Done)
}

// backupRemark ends the answer, because a mirror's user is used to backing up only the lake.
const backupRemark = "From now on the lake alone is not a full backup. Save the connectors with `sluice cluster snapshot FILE`."

func (a *adoption) outcome() api.Adopted {
	return api.Adopted{
		Message:    "The cluster has adopted the mirror " + a.mirror + ", and continues where it stopped.",
		Connectors: convertAll(a.saved.Connectors, func(c mirrorstate.Connector) string { return c.Name }),
		Dashboards: convertAll(a.saved.Dashboards, func(d mirrorstate.Dashboard) string { return d.Name }),
		Remarks:    append(a.remarks, backupRemark),
	}
}
