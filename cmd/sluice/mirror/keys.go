package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/cmd/sluice/node/nodeclient"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

// configure gives the node the connectors of this run, and reports those that need the user.
func (m *Mirror) configure(ctx context.Context, n *node.Node, declared []declaration, saved *savedConnectors) error {
	for _, d := range declared {
		if source := m.sourceOfSink(d.name); source != "" {
			d.keepTransactionsWhole(source, n.Connectors())
		} else {
			d.setDefault(config.FollowKey, "true")
		}
		if err := m.apply(ctx, n, d, saved); err != nil {
			return err
		}
	}

	for _, c := range n.Connectors() {
		if missing := mirrorstate.Missing(c.Config); len(missing) > 0 {
			m.say("%s cannot run, because literal secrets are not saved in the lake. Restart the mirror with the secret in an environment "+
				"variable, put its name in place of VARIABLE to set %s again, and resume the connector:\n\n    %s\n    %s\n",
				c.Name, strings.Join(missing, ", "),
				notice.Command(m.Program, "connector", "put", c.Name, "--patch", missing[0]+"=${env:VARIABLE}"),
				notice.Command(m.Program, "connector", "resume", c.Name))
		}

		was := saved.loaded.Connector(c.Name)
		if was != nil && len(was.Declared) > 0 && m.database(c.Name) == nil && !m.isSink(c.Name) {
			m.say("%s is no longer in the settings, but it exists until you run `%s`.", c.Name,
				notice.Command(m.Program, "connector", "delete", c.Name))
		}
	}

	return nil
}

// keepTransactionsWhole sets transactions.source on a sink, unless the user has given it, which may be with an empty value, or the sink has
// a property that cannot be combined with it.
func (d *declaration) keepTransactionsWhole(source string, existing []cluster.Connector) {
	props := map[string]string{}
	if i := slices.IndexFunc(existing, func(c cluster.Connector) bool { return c.Name == d.name }); i >= 0 {
		maps.Copy(props, existing[i].Config)
	}
	maps.Copy(props, d.config)
	_, given := d.config[config.TransactionsSourceKey]
	if conflict, _ := config.TransactionsConflict(props); !given && conflict == "" {
		d.setDefault(config.TransactionsSourceKey, source)
	}
}

// apply sets the properties of this run on a connector. Its other properties stay, since any of them may keep values out of the lake.
func (m *Mirror) apply(ctx context.Context, n *node.Node, d declaration, saved *savedConnectors) error {
	last, err := m.lastDeclared(d.name, saved.loaded)
	if err != nil {
		return err
	}

	d.hidden = hiddenLists(d.config)
	connectors := n.Connectors()
	i := slices.IndexFunc(connectors, func(c cluster.Connector) bool { return c.Name == d.name })
	if i < 0 {
		if err := nodeclient.Register(ctx, n, d.name, d.config); err != nil {
			return err
		}
		return saved.noteDeclared(ctx, d)
	}

	old := connectors[i].Named().Config
	was := saved.loaded.Connector(d.name)
	m.keepStored(d, old)
	m.keepHidden(d, old, was)
	patch := map[string]*string{}
	for _, key := range d.obsolete(old, last, was) {
		patch[key] = nil
	}

	for key, value := range d.config {
		patch[key] = &value
	}
	kept := maps.Clone(old)
	maps.DeleteFunc(kept, func(key, _ string) bool {
		_, patched := patch[key]
		return patched
	})

	next := maps.Clone(kept)
	maps.Copy(next, d.config)

	switch {
	case maps.Equal(old, next):
	case d.blocked || len(mirrorstate.Missing(kept)) > 0: // the node would refuse the change
		if hidesOtherValues(old, next) {
			m.heldBack = append(m.heldBack, d.name)
			m.say("%s does not run, because it cannot be given its new masks or lists yet. Solve its problems, and restart the mirror.", d.name)
			return nil
		}
		m.say("%s keeps its previous properties until it can run. Restart the mirror then.", d.name)
		return nil
	default:
		if err := patchConnector(ctx, n, d.name, patch); err != nil {
			return err
		}
	}

	if len(kept) > 0 {
		m.say("%s keeps these stored properties: %s. To remove one, run `%s KEY=`.", d.name,
			strings.Join(slices.Sorted(maps.Keys(kept)), ", "), notice.Command(m.Program, "connector", "put", d.name, "--patch"))
	}
	return saved.noteDeclared(ctx, d)
}

func patchConnector(ctx context.Context, n *node.Node, name string, patch map[string]*string) error {
	body, _ := json.Marshal(patch) // texts cannot fail
	status, err := nodeclient.Send(ctx, n, http.MethodPatch, "/connectors/"+name+"/config", "application/json", body)
	switch {
	case status == http.StatusBadRequest:
		return fmt.Errorf("connector %s rejects the new properties: %w\nCommands require a running mirror: start it as you did last time, and "+
			"run them in another terminal", name, err)
	case err != nil:
		return fmt.Errorf("configure the connector %s: %w", name, err)
	}

	return nil
}

// lastDeclared returns the properties that the last run gave a connector. Releases that saved nothing in the lake listed them in the
// file NAME.keys, one on each line.
func (m *Mirror) lastDeclared(name string, saved *mirrorstate.State) ([]string, error) {
	if c := saved.Connector(name); c != nil && len(c.Declared) > 0 {
		return c.Declared, nil
	}
	text, err := os.ReadFile(filepath.Join(m.Data, name+".keys"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' }), nil
}
