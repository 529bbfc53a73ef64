package node

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker"
)

// checkAddedSlot refuses a source that is added to a running mirror if its default slot exists, and the lake has no record of it. That slot
// may belong to another mirror. The sources that a mirror declares are checked before it starts.
func (n *Node) checkAddedSlot(ctx context.Context, props map[string]string) []config.Problem {
	name := props["name"]
	_, err := n.coord.Connector(name)
	exists := err == nil
	isDeclared := slices.ContainsFunc(n.o.Settings.Mirror.Sources, func(source map[string]string) bool { return source["name"] == name })
	if !n.isMirror() || !config.MayConnect(ctx) || exists || isDeclared || props["slot.name"] != "" {
		return nil
	}

	// Other connectors have no slot, and the source's own check reports a database that cannot be reached.
	if hasSlot, _ := database.HasSlot(ctx, props); !hasSlot {
		return nil
	}

	lake, err := n.lakes.get(ctx, n.o.Settings.LakeURL)
	if err != nil {
		return []config.Problem{{Key: "slot.name", Reason: err.Error()}}
	}
	if isOwn, _ := worker.HasDirectProgress(ctx, lake, name); isOwn {
		return nil
	}

	slot, _ := config.SlotOf(name, props)
	return []config.Problem{{
		Key: "slot.name",
		Reason: fmt.Sprintf("the replication slot %s is not recorded in the lake, so it may belong to "+
			"another mirror: give the source another name. If nothing needs the slot's changes, set slot.name=%[1]s", slot),
	}}
}
